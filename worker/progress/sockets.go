package progress

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sysmon"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/account"
	"github.com/rs/zerolog"
	"golang.org/x/sys/unix"
)

const (
	// maxPath is how long the path of a Unix socket can be everywhere: Linux has 107 bytes, macOS 103.
	maxPath = 103

	// maxLine is how many bytes of a datagram are read.
	maxLine = 4 * (task.MaxProgressText + 10)

	// pause is how long nothing is read after something was, so that a command that says very much takes
	// no processor from the others. The kernel keeps ten datagrams meanwhile, and the next one waits.
	pause = time.Millisecond
)

// Sockets are where commands say how far they are: one for each that runs, and used again by the next, as
// a new one would take a good part of the time of a short command. Its methods may be called from any
// goroutine.
//
// They take datagrams, each with a line as [task.ParseProgress] reads it. Everybody on the machine may send,
// for commands may change their user, or run in a container; but only the user as whom commands run, if there is one.
type Sockets struct {
	name string           // of the directory
	own  string           // where it is if there is no better place
	user *account.Account // who runs commands; nil: this process's user
	log  zerolog.Logger

	listening sync.WaitGroup

	mu     sync.Mutex // protects the fields below
	dir    string     // "": it was not made yet
	made   int        // so many sockets, which have these numbers as their names
	all    []*Socket  // that are open
	free   []*Socket  // of these
	closed bool
	quiet  bool // it was logged that there are none
}

// NewSockets returns the sockets of the worker that has the directory own, whose name nobody else uses. Commands
// run as user; nil: as this process's. The first Take makes the first socket.
func NewSockets(name, own string, user *account.Account, log zerolog.Logger) *Sockets {
	return &Sockets{name: dirPrefix + name, own: own, user: user, log: log}
}

// A Socket is where one command at a time says how far it is.
type Socket struct {
	Path string

	all  *Sockets
	conn *net.UnixConn
	raw  syscall.RawConn

	mu   sync.Mutex // protects the fields below
	of   *Attempt   // whose command has it; nil: nobody's
	line []byte     // room for a datagram
}

// Take returns a socket for the command of the attempt, nil if there can be none. The caller frees it when
// the command and all that it has started are dead.
func (s *Sockets) Take(of *Attempt) *Socket {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.free) > 0 {
		next := s.free[len(s.free)-1]
		s.free = s.free[:len(s.free)-1]
		if _, err := os.Stat(next.Path); err == nil {
			next.give(of)
			return next
		}
		_ = next.conn.Close() // somebody has tidied up
		s.all = slices.DeleteFunc(s.all, func(one *Socket) bool { return one == next })
	}
	if s.closed {
		return nil
	}
	next, err := s.makeLocked()
	if err != nil {
		if !s.quiet {
			s.quiet = true
			s.log.Info().Err(err).Msg("no socket for commands: they cannot say how far they are")
		}
		return nil
	}
	next.give(of)
	return next
}

// makeLocked makes a socket, and its directory if that is not there.
func (s *Sockets) makeLocked() (*Socket, error) {
	if !isOurs(s.dir) {
		dir, err := s.makeDir()
		if err != nil {
			return nil, err
		}
		s.dir = dir
	}
	s.made++
	path := filepath.Join(s.dir, strconv.Itoa(s.made))
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		return nil, err
	}
	mode := os.FileMode(0o666)
	if s.user != nil {
		mode = 0o600
	}
	raw, err := conn.SyscallConn()
	if err = errors.Join(err, os.Chmod(path, mode), s.user.Own(path)); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	made := &Socket{Path: path, all: s, conn: conn, raw: raw, line: make([]byte, maxLine)}
	s.all = append(s.all, made)
	s.listening.Go(made.listen)
	return made, nil
}

// makeDir makes the directory where other users reach it, and paths are short.
func (s *Sockets) makeDir() (string, error) {
	var failed error
	for _, root := range []string{os.TempDir(), "/tmp", s.own} {
		dir := filepath.Join(root, s.name)
		if len(dir) > maxPath-len("/1000000000") {
			failed = errors.Join(failed, fmt.Errorf("%s is too long for the path of a socket", dir))
			continue
		}
		err := makeOwn(dir)
		if err == nil {
			err = s.checkReach(dir)
		}
		if err == nil {
			removeDead(root)
			return dir, nil
		}
		failed = errors.Join(failed, err)
	}
	return "", failed
}

// checkReach says why commands cannot come to sockets in a directory, which is removed then: it may be in one of root's.
func (s *Sockets) checkReach(dir string) error {
	err := s.user.Do(func() error { return s.user.Access(dir, unix.X_OK) })
	if err != nil {
		_ = os.Remove(dir)
		err = &os.PathError{Op: "reach", Path: dir, Err: err}
	}
	return err
}

// Close removes the sockets.
func (s *Sockets) Close() {
	s.mu.Lock()
	s.closed, s.free = true, nil
	for _, one := range s.all {
		_ = one.conn.Close()
	}
	if s.dir != "" {
		_ = os.RemoveAll(s.dir)
	}
	s.mu.Unlock()
	s.listening.Wait()
}

// give says whose command has the socket now.
func (s *Socket) give(of *Attempt) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.of = of
}

// Free gives the socket back. What was sent to it before is not taken for that of the next command.
func (s *Socket) Free() {
	_ = s.raw.Control(func(fd uintptr) { s.read(fd) })
	s.give(nil)
	s.all.mu.Lock()
	defer s.all.mu.Unlock()
	if !s.all.closed {
		s.all.free = append(s.all.free, s)
	}
}

// listen reads until the socket is closed.
func (s *Socket) listen() {
	for s.raw.Read(s.read) == nil {
		time.Sleep(pause)
	}
}

// read notes what was sent, and returns whether something was.
func (s *Socket) read(fd uintptr) (some bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	const most = 1000 // more than the kernel keeps: somebody goes on sending
	for range most {
		n, errno := sysmon.Read(fd, s.line)
		if errno == syscall.EINTR {
			continue
		}
		if errno != 0 {
			break
		}
		some = true
		p, err := task.ParseProgress(string(s.line[:n]))
		if err != nil {
			s.all.log.Debug().Err(err).Msg("what a command says of its progress is not understood")
			continue
		}
		s.of.note(p)
	}
	return some
}
