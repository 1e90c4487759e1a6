package direct

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/task"
	"golang.org/x/sys/unix"
)

const (
	// These are the ALPN protocol names.
	protocolDeath = "mw-direct/1"
	protocolHTTP  = "mw-http/1"

	// maxConns limits concurrent connections, not counting established HTTP connections. Each
	// master holds one.
	maxConns = 100

	// greetingTimeout limits how long each side waits for the other side's greeting.
	greetingTimeout = 10 * time.Second

	// acceptRetryDelay is the delay after a failed Accept.
	acceptRetryDelay = 100 * time.Millisecond

	secretBytes = 16
)

// A Listener is the port through which other processes detect the death of this process. Close
// stops its goroutines.
type Listener struct {
	ln       *net.TCPListener
	tls      *tls.Config
	record   task.Direct
	instance atomic.Pointer[string] // nil until SetInstance; connections are rejected meanwhile
	http     atomic.Pointer[httpListener]
	watchers atomic.Int32

	ctx  context.Context // cancelled by Close
	stop context.CancelFunc
	wg   sync.WaitGroup

	isConfined atomic.Bool // only connections to a loopback address are served

	mu    sync.Mutex        // protects the field below
	extra map[string]func() // closes the port on a further IP address; see FollowServer
}

// Listen generates a key and a secret, and listens on a free port. The listener replies to
// connections once SetInstance has been called.
//
// The local parameter provides the IP address to listen on. Pass the local address of the process's
// connection to ZooKeeper, because ZooKeeper's other clients can most likely reach that address.
//
// The service parameter is ZooKeeper's address. If local is a loopback address and ZooKeeper also
// listens on this machine's other addresses, Listen binds to all interfaces; see [Addrs]. Pass a
// nil service to skip this check.
//
// The ports are a range such as "7200-7299". An empty range permits any port.
func Listen(local, service net.Addr, ports string) (*Listener, error) {
	addr, ok := local.(*net.TCPAddr)
	if !ok {
		return nil, fmt.Errorf("direct: %v is not a TCP address", local)
	}
	at := &net.TCPAddr{IP: addr.IP, Zone: addr.Zone}
	if addr.IP.IsLoopback() && len(externalIPs(service)) > 0 {
		at = &net.TCPAddr{}
	}
	ln, err := socket.ListenInRange(at.String(), ports)
	if err != nil {
		return nil, fmt.Errorf("direct: %w", err)
	}
	own := &net.TCPAddr{IP: addr.IP, Zone: addr.Zone, Port: ln.Addr().(*net.TCPAddr).Port}
	return NewListener(ln.(*net.TCPListener), own.String())
}

// ListenAs is like [Listen], but the record has the given host name or IP address, unless that is empty.
// The listener then binds to all interfaces, because a machine can resolve its own name to another address than
// its peers do. A loopback host confines the listener to loopback.
func ListenAs(host string, local, service net.Addr, ports string) (*Listener, error) {
	if host == "" {
		return Listen(local, service, ports)
	}
	if host == "localhost" {
		host = "127.0.0.1"
	}
	bind := ""
	if net.ParseIP(host).IsLoopback() {
		bind = host
	}
	ln, err := socket.ListenInRange(net.JoinHostPort(bind, "0"), ports)
	if err != nil {
		return nil, fmt.Errorf("direct: %w", err)
	}
	return NewListener(ln.(*net.TCPListener), net.JoinHostPort(host, strconv.Itoa(ln.Addr().(*net.TCPAddr).Port)))
}

// NewListener is like [Listen] for an open port, which it takes over. Other processes reach the port at addr.
func NewListener(ln *net.TCPListener, addr string) (*Listener, error) {
	config, fingerprint, err := newKey()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("direct: %w", err), ln.Close())
	}
	secret := make([]byte, secretBytes)
	_, _ = rand.Read(secret) // never fails
	l := &Listener{ln: ln, tls: config, extra: map[string]func(){}, record: task.Direct{
		Addr: addr, Key: fingerprint, Secret: hex.EncodeToString(secret), Stack: stack(),
	}}
	l.ctx, l.stop = context.WithCancel(context.Background())
	l.wg.Go(func() { l.accept(ln) })
	return l, nil
}

// newKey generates a key, and returns a TLS server configuration and the key's fingerprint.
func newKey() (config *tls.Config, fingerprint string, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, "", err
	}
	// Clients check only the key. The rest of the certificate is the minimum that TLS requires.
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, "", err
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, "", err
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protocolDeath, protocolHTTP}, SessionTicketsDisabled: true,
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
	}, fingerprintOf(cert), nil
}

func fingerprintOf(cert *x509.Certificate) string {
	sum := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	return "sha256:" + hex.EncodeToString(sum[:])
}

// Record returns what other processes need to connect. Store it in the process's znode. Do not log
// it, because it contains the secret.
func (l *Listener) Record() task.Direct { return l.record }

// SetInstance sets the name of the instance that this process currently runs.
func (l *Listener) SetInstance(name string) { l.instance.Store(&name) }

// Watchers returns the number of processes that are currently monitoring this process.
func (l *Listener) Watchers() int { return int(l.watchers.Load()) }

// File returns a duplicate of the listening socket, to be inherited by a child process. The
// instance counts as dead only after both this process and the child have exited. The caller must
// close the file.
func (l *Listener) File() (*os.File, error) {
	raw, err := l.ln.SyscallConn()
	if err != nil {
		return nil, fmt.Errorf("direct: %w", err)
	}
	// Avoid TCPListener.File: passing its result to a child process makes the socket blocking for
	// all holders.
	var fd int
	var failed error
	err = raw.Control(func(own uintptr) { fd, failed = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, 0) })
	if err := errors.Join(err, failed); err != nil {
		return nil, fmt.Errorf("direct: duplicate the listening socket: %w", err)
	}
	return os.NewFile(uintptr(fd), "port"), nil
}

// Close closes the listener and its connections. If another process still holds the socket, the
// kernel keeps accepting connections, but they get no reply.
func (l *Listener) Close() {
	l.stop()
	l.expose(nil)
	_ = l.ln.Close()
	l.wg.Wait()
}

// accept accepts connections until ln is closed.
func (l *Listener) accept(ln net.Listener) {
	slots := make(chan struct{}, maxConns)
	for l.ctx.Err() == nil {
		nc, err := ln.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			_ = async.Sleep(l.ctx, acceptRetryDelay) // for example, the process is out of file descriptors
			continue
		}
		select {
		case slots <- struct{}{}:
			l.wg.Go(func() {
				defer func() { <-slots }()
				l.serve(nc)
			})
		default:
			_ = nc.Close()
		}
	}
}

// serve handles one connection. It keeps a connection from [AwaitDeath] open until either side
// closes it, and passes an HTTP connection to the HTTP listener.
func (l *Listener) serve(nc net.Conn) {
	detach := context.AfterFunc(l.ctx, func() { _ = nc.Close() })
	c, err := l.authenticate(nc)
	switch {
	case err != nil:
	case c.ConnectionState().NegotiatedProtocol == protocolHTTP:
		if to := l.http.Load(); to != nil && detach() && to.add(c) {
			return // the HTTP server owns the connection
		}
	default:
		l.watchers.Add(1)
		_, _ = c.Read(make([]byte, 1)) // blocks until the connection ends
		l.watchers.Add(-1)
	}
	detach()
	_ = nc.Close()
}

// authenticate verifies the secret on a new connection and replies with the instance's name.
func (l *Listener) authenticate(nc net.Conn) (*tls.Conn, error) {
	if !l.admits(nc) {
		return nil, errConfined
	}
	_ = nc.SetDeadline(time.Now().Add(greetingTimeout))
	c := tls.Server(nc, l.tls)
	secret := make([]byte, len(l.record.Secret))
	if _, err := io.ReadFull(c, secret); err != nil {
		return nil, err
	}
	instance := l.instance.Load()
	if instance == nil || subtle.ConstantTimeCompare(secret, []byte(l.record.Secret)) != 1 {
		return nil, errRejected
	}
	if _, err := io.WriteString(c, *instance+"\n"); err != nil {
		return nil, err
	}
	return c, nc.SetDeadline(time.Time{})
}

var (
	errRejected = errors.New("direct: wrong secret, or no instance yet")
	errConfined = errors.New("direct: the server listens only on loopback")
)
