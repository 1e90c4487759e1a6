package direct

import (
	"bufio"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

const (
	dialTimeout = 3 * time.Second

	// minBackoff and maxBackoff bound the delay between failed connections.
	minBackoff = 2 * time.Millisecond
	maxBackoff = 10 * time.Second

	// stableAfter is how long a connection must have lasted for the next reconnect to skip the
	// backoff. This prevents a busy loop with a peer that replies and then closes each connection.
	stableAfter = time.Second

	// reportAfter is the number of consecutive failed connections after which AwaitDeath reports an
	// error.
	reportAfter = 8

	maxGreeting = 4 << 10
)

// keepAlive detects a silently dropped connection within 30 seconds.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 10 * time.Second, Interval: 5 * time.Second, Count: 4}

// silenceKeepAlive replaces keepAlive on a connection that detects a death. It notices a silent host within 8 seconds,
// long before the session of the host's process expires.
var silenceKeepAlive = net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: time.Second, Count: 3}

// keyExchanges overrides the default key exchange of a protocol. A master makes one handshake per worker,
// and the default post-quantum exchange takes 40 % longer. A connection that detects a death carries
// only a secret that expires with its process, so a recording has no later value.
var keyExchanges = map[string][]tls.CurveID{protocolDeath: {tls.X25519, tls.CurveP256}}

// ErrReplaced means that the process is alive, but runs a different instance.
var ErrReplaced = errors.New("direct: the process runs a different instance")

// ErrSilent means that an established connection has timed out. The process may be alive.
var ErrSilent = errors.New("direct: the peer's host does not respond")

var errWrongKey = errors.New("direct: the peer's key does not match the record")

// AwaitDeath blocks until the instance that wrote the record, and all processes that it started,
// are certainly dead. It then returns nil. It returns ErrReplaced if the process runs another
// instance, and the cause of ctx if ctx ends. The caller should cancel ctx when the instance's
// session ends.
//
// AwaitDeath calls the report function with nil whenever the instance replies. After several failed
// connections, it calls the function with an error; the instance's death can then be detected only
// by session expiry. It reports [ErrSilent] as soon as an established connection times out.
func AwaitDeath(ctx context.Context, record task.Direct, instance string, report func(error)) error {
	var e evidence
	pause, failed := minBackoff, 0
	for {
		c, err := connect(ctx, record, instance)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err == nil:
			began := time.Now()
			failed = 0
			e.answered()
			report(nil)
			err = awaitClose(ctx, c)
			e.broken(err)
			if errors.Is(err, syscall.ETIMEDOUT) || errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH) {
				report(ErrSilent)
			}
			if time.Since(began) >= stableAfter {
				pause = minBackoff
				continue
			}
		case errors.Is(err, ErrReplaced):
			return err
		case e.proves(err), isDeadLocally(record):
			return nil
		default:
			if failed++; failed == reportAfter {
				report(err)
			}
		}
		_ = async.Sleep(ctx, pause) // the next iteration checks ctx
		pause = min(2*pause, maxBackoff)
	}
}

// An evidence value tracks the history of connections to an instance, and decides from it whether
// the instance is dead. It does no I/O.
type evidence struct {
	// The seen field is true if the instance has replied at this address. It stays true if the
	// instance's host closes that connection, and becomes false if the connection times out.
	seen bool
}

// answered records that the instance has replied.
func (e *evidence) answered() { e.seen = true }

// broken updates e.seen when an established connection ends. If the instance's host closed the
// connection, a refused reconnect proves that the instance is dead. After any other error, the
// instance must reply again first. After a timeout, the address may belong to another host. A reset
// may come from a firewall, which refuses reconnects too. The kernel closes the idle connection of a
// dead process without a reset.
func (e *evidence) broken(err error) {
	e.seen = errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// proves reports whether a connection error proves that the instance is dead. A dial that times out
// or finds no route resets the evidence, because later dials may reach another host.
func (e *evidence) proves(err error) bool {
	dial, ok := errors.AsType[*net.OpError](err)
	unreachable := errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
	if ok && dial.Op == "dial" && (dial.Timeout() || unreachable) {
		e.seen = false
	}
	return e.seen && errors.Is(err, syscall.ECONNREFUSED)
}

// connect returns a connection on which the given instance has replied.
func connect(ctx context.Context, record task.Direct, instance string) (net.Conn, error) {
	c, name, err := dial(ctx, record, record.Addr, protocolDeath)
	if err == nil && name != instance {
		_ = c.Close()
		return nil, fmt.Errorf("%w: %.100q", ErrReplaced, name)
	}
	return c, err
}

// dial connects to the process that wrote record, at addr, and returns the name of its current
// instance.
func dial(ctx context.Context, record task.Direct, addr, protocol string) (c net.Conn, name string, err error) {
	dialer := net.Dialer{Timeout: dialTimeout, KeepAliveConfig: keepAlive}
	if protocol == protocolDeath {
		dialer.KeepAliveConfig = silenceKeepAlive
	}
	nc, err := dialer.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, "", err
	}
	if tcp, ok := nc.(*net.TCPConn); ok && protocol == protocolDeath {
		// Close with a reset, which takes one packet instead of four. A dying master closes its
		// connections to all workers before its own port, and the standby waits for that port.
		_ = tcp.SetLinger(0)
	}
	defer context.AfterFunc(ctx, func() { _ = nc.Close() })()
	_ = nc.SetDeadline(time.Now().Add(greetingTimeout))
	c = tls.Client(nc, &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protocol}, CurvePreferences: keyExchanges[protocol],
		InsecureSkipVerify: true, // the key is pinned, so host names and CAs are irrelevant
		VerifyConnection: func(state tls.ConnectionState) error {
			if subtle.ConstantTimeCompare([]byte(fingerprintOf(state.PeerCertificates[0])), []byte(record.Key)) != 1 {
				return errWrongKey
			}
			return nil
		},
	})
	name, err = greet(c, record.Secret)
	if err != nil {
		_ = nc.Close()
		return nil, "", err
	}
	_ = nc.SetDeadline(time.Time{})
	return c, name, nil
}

// greet sends the secret and returns the instance name from the reply. The peer sends nothing more
// until the next request, so the buffered reader can be discarded.
func greet(c net.Conn, secret string) (name string, err error) {
	if _, err := io.WriteString(c, secret); err != nil {
		return "", err
	}
	name, err = bufio.NewReader(io.LimitReader(c, maxGreeting)).ReadString('\n')
	return strings.TrimSuffix(name, "\n"), err
}

// awaitClose blocks until the connection ends, and returns the reason.
func awaitClose(ctx context.Context, c net.Conn) error {
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	_, err := c.Read(make([]byte, 1))
	return err
}

// stack returns a unique ID of this process's network stack, derived from the kernel's boot ID and
// the network namespace. It returns "" if they are unavailable, as on all systems except Linux.
var stack = sync.OnceValue(func() string {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil || len(boot) == 0 {
		return ""
	}
	namespace, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		return ""
	}
	sum := sha256.Sum256(append(boot, namespace...))
	return hex.EncodeToString(sum[:8])
})

// isDeadLocally reports whether record was written on this network stack and its port can be bound.
// That proves that no process holds the socket.
func isDeadLocally(record task.Direct) bool {
	if record.Stack == "" || record.Stack != stack() {
		return false
	}
	ln, err := net.Listen("tcp", record.Addr) // Listen also fails if the IP address has been removed from this machine.
	if err != nil {
		return false
	}
	_ = ln.Close()
	return true
}
