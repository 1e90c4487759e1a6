package progress

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/rs/zerolog"
	"golang.org/x/sys/unix"

	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/account"
)

const (
	// maxPath is the portable length limit of a Unix socket path. Linux allows 107 bytes, and macOS
	// 103.
	maxPath = 103

	// maxLine is the maximum number of bytes read from a datagram.
	maxLine = 4 * (task.MaxProgressText + 10)

	// readPause is the delay after each read, so that a command that reports constantly cannot take
	// CPU time from other commands. The kernel buffers ten datagrams and then blocks the sender.
	readPause = time.Millisecond

	socketMode = 0o600
)

// Sockets is a pool of Unix datagram sockets to which commands report progress. Each running
// command has its own socket. Sockets are reused, because creating one is a large part of a short
// command's cost. The methods are safe for concurrent use.
//
// Each datagram is one line in the format of [task.ParseProgress]. Only the command's account and root may
// send, because a datagram can also open a connection that acts for the attempt.
type Sockets struct {
	name string           // name of the socket directory
	own  string           // the worker's directory, used if no temporary directory works
	user *account.Account // the user that runs commands; nil for this process's user
	log  zerolog.Logger

	listening sync.WaitGroup

	mu      sync.Mutex // protects the fields below
	dir     string     // "" until the directory is created
	created int        // number of sockets created; each is named after its number
	all     []*Socket  // all open sockets
	free    []*Socket  // the open sockets that are idle
	closed  bool
	warned  bool // a failure to create a socket has been logged
}

// NewSockets returns an empty pool. The name must be unique to the worker. The own parameter is the
// worker's directory, and the user parameter is the run-as user, or nil. [Sockets.Take] creates
// sockets on demand.
func NewSockets(name, own string, user *account.Account, log zerolog.Logger) *Sockets {
	return &Sockets{name: dirPrefix + name, own: own, user: user, log: log}
}

// A Socket receives the progress reports of one command at a time.
type Socket struct {
	Path string

	pool *Sockets
	conn *net.UnixConn
	raw  syscall.RawConn

	mu      sync.Mutex // protects the fields below
	attempt *Attempt   // the attempt that uses the socket; nil while idle
	line    []byte     // read buffer
}

// Take returns a socket for the attempt's command, or nil if none can be created. The caller must
// call Free after the command and its descendants have exited.
func (s *Sockets) Take(of *Attempt) *Socket {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.free) > 0 {
		next := s.free[len(s.free)-1]
		s.free = s.free[:len(s.free)-1]
		if _, err := os.Stat(next.Path); err == nil {
			next.assign(of)
			return next
		}
		_ = next.conn.Close() // the socket file was deleted
		s.all = slices.DeleteFunc(s.all, func(one *Socket) bool { return one == next })
	}
	if s.closed {
		return nil
	}
	next, err := s.makeLocked()
	if err != nil {
		if !s.warned {
			s.warned = true
			s.log.Info().Err(err).Msg("cannot create a progress socket; commands cannot report progress")
		}
		return nil
	}
	next.assign(of)
	return next
}

// makeLocked creates a socket, and the socket directory if necessary.
func (s *Sockets) makeLocked() (*Socket, error) {
	if !isOurs(s.dir) {
		dir, err := s.makeDir()
		if err != nil {
			return nil, err
		}
		s.dir = dir
	}
	s.created++
	path := filepath.Join(s.dir, strconv.Itoa(s.created))
	_ = os.Remove(path) // an idle socket of the worker's previous program
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		return nil, err
	}
	raw, err := conn.SyscallConn()
	if err = errors.Join(err, os.Chmod(path, socketMode), s.user.Own(path)); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	made := &Socket{Path: path, pool: s, conn: conn, raw: raw, line: make([]byte, maxLine)}
	s.all = append(s.all, made)
	s.listening.Go(made.listen)
	return made, nil
}

// makeDir creates the socket directory in the first location that commands can reach and that has a
// short enough path.
func (s *Sockets) makeDir() (string, error) {
	var failed error
	for _, root := range []string{os.TempDir(), "/tmp", s.own} {
		dir := filepath.Join(root, s.name)
		if len(dir) > maxPath-len("/1000000000") {
			failed = errors.Join(failed, fmt.Errorf("%s is too long for the path of a socket", dir))
			continue
		}
		err := makeSocketDir(dir)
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

// checkReach checks that commands can reach dir. If they cannot, for example because a parent is
// private to root, it removes dir and returns an error.
func (s *Sockets) checkReach(dir string) error {
	err := s.user.Do(func() error { return s.user.Access(dir, unix.X_OK) })
	if err != nil {
		_ = os.Remove(dir)
		err = &os.PathError{Op: "reach", Path: dir, Err: err}
	}
	return err
}

// Close closes and removes all sockets.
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

// assign sets the attempt that the socket's reports belong to.
func (s *Socket) assign(of *Attempt) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.attempt = of
}

// Free returns the socket to the pool. It first reads pending datagrams, so that they are not
// attributed to the next command.
func (s *Socket) Free() {
	_ = s.raw.Control(func(fd uintptr) { s.read(fd, true) })
	s.assign(nil)
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	if !s.pool.closed {
		s.pool.free = append(s.pool.free, s)
	}
}

// listen reads until the socket is closed.
func (s *Socket) listen() {
	for s.raw.Read(func(fd uintptr) bool { return s.read(fd, false) }) == nil {
		time.Sleep(readPause)
	}
}

// read processes pending datagrams and reports whether there were any. After the command has exited, it uses
// a cheaper system call, which discards attached files.
func (s *Socket) read(fd uintptr, exited bool) (some bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	const most = 1000 // more than the kernel buffers; reached only if a process keeps sending
	for range most {
		n, isReport, err := s.receive(fd, exited)
		if errors.Is(err, syscall.EINTR) {
			continue
		}
		if err != nil {
			break
		}
		if some = true; !isReport {
			continue
		}
		p, err := task.ParseProgress(string(s.line[:n]))
		if err != nil {
			if s.attempt != nil && s.attempt.Filter != nil { // the error quotes the report
				err = errors.New(s.attempt.Filter(string(s.line[:n])))
			}
			s.pool.log.Debug().Err(err).Msg("ignoring a malformed progress report")
			continue
		}
		s.attempt.note(p)
	}
	return some
}

// dirPrefix is the name prefix of socket directories.
const dirPrefix = "mw-"

// makeSocketDir creates a directory that other users can traverse. It replaces an existing
// directory, such as one left by a killed worker, only if isOurs returns true for it.
func makeSocketDir(dir string) error {
	err := os.Mkdir(dir, 0o700)
	if errors.Is(err, fs.ErrExist) {
		if !isOurs(dir) {
			return err
		}
		if err = os.RemoveAll(dir); err == nil {
			err = os.Mkdir(dir, 0o700)
		}
	}
	if err == nil {
		err = os.Chmod(dir, 0o711)
	}
	return err
}

// isOurs reports whether dir is a directory that only this process's user can write to. In any
// other directory, another user could replace a socket with a symlink, and the worker would change
// the mode of the symlink's target.
func isOurs(dir string) bool {
	info, err := os.Lstat(dir)
	if err != nil || !info.IsDir() || info.Mode().Perm()&0o022 != 0 {
		return false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(stat.Uid) == os.Geteuid()
}

// deadAfter is the minimum age at which another worker's socket directory may be removed. A younger
// directory may belong to a live worker that has not created a socket yet.
const deadAfter = time.Minute

// removeDead removes the socket directories of killed workers that were never restarted. It removes
// a directory only if this user owns it and all of its entries are sockets without a listener.
func removeDead(root string) {
	entries, _ := os.ReadDir(root)
	for _, e := range entries {
		dir := filepath.Join(root, e.Name())
		if !strings.HasPrefix(e.Name(), dirPrefix) || !isOurs(dir) {
			continue
		}
		if info, err := e.Info(); err != nil || time.Since(info.ModTime()) < deadAfter {
			continue
		}
		sockets, err := os.ReadDir(dir)
		dead := err == nil && len(sockets) > 0
		for _, s := range sockets {
			dead = dead && s.Type() == fs.ModeSocket && isDead(filepath.Join(dir, s.Name()))
		}
		if dead {
			_ = os.RemoveAll(dir)
		}
	}
}

// isDead reports whether a socket has no listener.
func isDead(path string) bool {
	conn, err := net.Dial("unixgram", path)
	if err == nil {
		_ = conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

// receive reads one datagram. If a file descriptor is attached, receive passes it to the attempt, and
// isReport is false.
func (s *Socket) receive(fd uintptr, discardFiles bool) (n int, isReport bool, err error) {
	if discardFiles {
		n, errno := socket.RawRead(fd, s.line)
		if errno != 0 {
			return 0, false, errno
		}
		return n, true, nil
	}
	control := make([]byte, syscall.CmsgSpace(4))
	n, size, _, _, err := syscall.Recvmsg(int(fd), s.line, control, 0)
	if err != nil || size == 0 {
		return n, true, err
	}
	messages, _ := syscall.ParseSocketControlMessage(control[:size]) // The kernel wrote these messages.
	for _, m := range messages {
		fds, _ := syscall.ParseUnixRights(&m) // Other kinds of messages carry no descriptors.
		for _, passed := range fds {
			syscall.CloseOnExec(passed)
			if f := os.NewFile(uintptr(passed), "command"); s.attempt != nil && s.attempt.Connect != nil {
				s.attempt.Connect(f)
			} else {
				_ = f.Close()
			}
		}
	}
	return n, false, nil
}
