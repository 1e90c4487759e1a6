package parent

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/mwqueue/mw/task"
)

// A command connects to its attempt by sending one end of a socket pair to its progress socket. The worker
// greets it with an empty line. The command then sends one JSON request per line, and the worker responds to
// each request with an Adoption. A closed connection reclaims the slot, so a killed process cannot leak a loan.

// A request is one line from a command.
type request struct {
	Journal *JournalCall `json:"journal,omitempty"` // gets a JournalAnswer instead

	Lend    *bool    `json:"lend,omitempty"`
	Digests []string `json:"digests,omitempty"`

	// FailedTask is an unsuccessful task for which a command has waited in the step with the key Step.
	FailedTask task.ID `json:"failed_task,omitempty"`
	Step       string  `json:"step,omitempty"`
}

const (
	maxDigests = 500      // per request
	maxRequest = 64 << 10 // bytes
	maxConns   = 4096     // per attempt

	// greetingTimeout limits the wait for a worker that is stopped.
	greetingTimeout = time.Minute
)

// A server serves one connection.
type server struct {
	attempt *Attempt
	conn    net.Conn

	mu      sync.Mutex // held from a read until its response, so that Attempt.Save loses no request
	unread  []byte     // an incomplete request
	reclaim func()     // nil unless the connection has lent the slot

	inStep bool // a suspension must wait for this connection's step; the attempt's lock protects it
}

// Serve serves a command's connection in the background until it closes or the attempt ends. It closes the file.
func (a *Attempt) Serve(f *os.File) {
	defer f.Close()
	if conn, err := net.FileConn(f); err == nil {
		(&server{attempt: a, conn: conn}).start("\n")
	}
}

// start sends the greeting and serves the connection in the background.
func (s *server) start(greeting string) {
	a := s.attempt
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ended || len(a.conns) >= maxConns {
		_ = s.conn.Close()
		return
	}
	if a.conns == nil {
		a.conns = make(map[*server]bool)
	}
	a.conns[s] = true
	s.mu.Lock()
	go func() {
		defer s.conn.Close()
		_, _ = s.conn.Write([]byte(greeting)) // The read reports a broken connection.
		s.mu.Unlock()
		if raw, err := s.conn.(syscall.Conn).SyscallConn(); err == nil {
			_ = raw.Read(s.serveAvailable)
		}
		a.mu.Lock()
		delete(a.conns, s)
		a.mu.Unlock()
		s.setLending(false)
		a.killIfHalted(false)
	}()
}

// serveAvailable responds to the requests that have arrived, and reports whether the connection has ended.
func (s *server) serveAvailable(fd uintptr) (ended bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for buffer := make([]byte, 4<<10); s.hasRoom(); {
		n, err := syscall.Read(int(fd), buffer)
		if n <= 0 {
			return err != syscall.EAGAIN
		}
		s.unread = append(s.unread, buffer[:n]...)
		if bytes.IndexByte(buffer[:n], '\n') < 0 {
			continue
		}
		complete := bytes.LastIndexByte(s.unread, '\n') + 1
		for line := range bytes.Lines(s.unread[:complete]) {
			if s.respond(line) != nil {
				return true
			}
		}
		s.unread = s.unread[complete:]
	}
	return true
}

func (s *server) hasRoom() bool {
	return len(s.unread) < maxRequest || len(s.unread) < maxJournalCall && bytes.HasPrefix(s.unread, []byte(journalPrefix))
}

func (s *server) respond(line []byte) error {
	var r request
	if err := json.Unmarshal(line, &r); err != nil {
		return err
	}
	if r.Journal != nil {
		return json.NewEncoder(s.conn).Encode(s.answer(r.Journal))
	}
	if r.Lend != nil {
		s.setLending(*r.Lend)
	}
	if r.FailedTask != "" {
		s.attempt.noteFailedTask(r.Step, r.FailedTask)
	}
	adoption, err := s.attempt.Adopt(s.attempt.lifetime(), r.Digests)
	if err == nil && len(r.Digests) > 0 && !adoption.Woken {
		adoption.Woken, err = s.attempt.hasScriptContinued(adoption)
	}
	if err != nil {
		return err
	}
	return json.NewEncoder(s.conn).Encode(adoption)
}

func (s *server) setLending(lending bool) {
	if s.reclaim != nil {
		s.reclaim()
	}
	if s.reclaim = nil; lending {
		s.reclaim = s.attempt.Lend()
	}
}

// A Conn is the [Parent] of a process that runs as part of a task. It is safe for concurrent use.
type Conn struct {
	mu        sync.Mutex
	conn      net.Conn
	responses *json.Decoder
	waits     int
}

// Dial connects to the attempt that owns a progress socket. It fails if the worker has no such support.
func Dial(socket string) (*Conn, error) {
	conn, err := sendSocket(socket)
	if err != nil {
		return nil, err
	}
	_ = conn.SetReadDeadline(time.Now().Add(greetingTimeout)) // The read reports a broken connection.
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	_ = conn.SetReadDeadline(time.Time{})
	return &Conn{conn: conn, responses: json.NewDecoder(conn)}, nil
}

// sendSocket creates a socket pair, sends one end to a datagram socket, and returns the other end.
func sendSocket(path string) (net.Conn, error) {
	sender, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		return nil, err
	}
	defer sender.Close()
	raw, err := sender.SyscallConn()
	if err != nil {
		return nil, err
	}
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return nil, err
	}
	defer syscall.Close(pair[1])
	ours := os.NewFile(uintptr(pair[0]), "worker")
	defer ours.Close()
	_ = sender.SetWriteDeadline(time.Now().Add(greetingTimeout)) // The write reports a broken socket.
	// Package net rejects control messages on a connected datagram socket.
	timeout := raw.Write(func(fd uintptr) bool {
		err = syscall.Sendmsg(int(fd), []byte("connect"), syscall.UnixRights(pair[1]), nil, 0)
		return err != syscall.EAGAIN
	})
	if err := errors.Join(timeout, err); err != nil {
		return nil, err
	}
	return net.FileConn(ours)
}

// Close reclaims the slot, and closes the connection.
func (c *Conn) Close() error { return c.conn.Close() }

// Lend implements [Parent]. It ignores errors, because a connection breaks only when the attempt has ended.
func (c *Conn) Lend() (reclaim func()) {
	c.addWaits(1)
	return sync.OnceFunc(func() { c.addWaits(-1) })
}

func (c *Conn) addWaits(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	was := c.waits > 0
	if c.waits += n; was != (c.waits > 0) {
		_, _ = c.sendLocked(request{Lend: new(!was)})
	}
}

// Adopt implements [Parent].
func (c *Conn) Adopt(_ context.Context, digests []string) (a Adoption, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(digests) == 0 {
		return c.sendLocked(request{})
	}
	var keys []string
	for some := range slices.Chunk(digests, maxDigests) {
		if a, err = c.sendLocked(request{Digests: some}); err != nil {
			return a, err
		}
		keys = append(keys, a.Keys...)
	}
	a.Keys = keys
	return a, nil
}

func (c *Conn) sendLocked(r request) (a Adoption, err error) {
	if err = json.NewEncoder(c.conn).Encode(r); err == nil {
		err = c.responses.Decode(&a)
	}
	return a, err
}
