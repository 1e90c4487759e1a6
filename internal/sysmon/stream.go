package sysmon

import (
	"io"
	"net"
	"syscall"
)

// A Stream reads and writes a socket or a pipe that the runtime polls, and keeps to its deadlines. One goroutine at
// a time may read, and one may write.
type Stream struct {
	raw syscall.RawConn

	read, write   func(fd uintptr) bool // made once, for each costs an allocation
	reads, writes call
}

// call is what a system call is to do, and has done.
type call struct {
	b   []byte
	n   int
	err error
}

// NewStream returns the stream of a connection, or of a file from [os.Pipe]. The descriptor must stay in
// non-blocking mode. The caller still closes it.
func NewStream(of syscall.Conn) (*Stream, error) {
	raw, err := of.SyscallConn()
	if err != nil {
		return nil, err
	}
	s := &Stream{raw: raw}
	in, out := Read, write
	if _, socket := of.(net.Conn); socket {
		in, out = recv, send
	}
	s.read = func(fd uintptr) bool { return s.reads.do(in, fd) }
	s.write = func(fd uintptr) bool {
		s.writes.do(out, fd)
		return true
	}
	return s, nil
}

// do makes the system call. It returns false if that would have to wait.
func (c *call) do(call func(fd uintptr, b []byte) (int, syscall.Errno), fd uintptr) bool {
	for {
		n, errno := call(fd, c.b)
		switch errno {
		case 0:
			c.n, c.err = n, nil
		case syscall.EINTR:
			continue
		case syscall.EAGAIN:
			c.n, c.err = 0, nil
			return false
		default:
			c.n, c.err = 0, errno
		}
		return true
	}
}

// Read is that of [io.Reader]. An error of the system call itself is a plain [syscall.Errno].
func (s *Stream) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	s.reads = call{b: b}
	err := s.raw.Read(s.read) // waits until the call succeeds, or the deadline
	s.reads.b = nil
	switch {
	case err != nil:
		return 0, err
	case s.reads.err == nil && s.reads.n == 0:
		return 0, io.EOF
	}
	return s.reads.n, s.reads.err
}

// TryWrite writes what the stream takes at once, and returns how much that is. After an error it is nothing, and an
// ordinary write meets the error.
func (s *Stream) TryWrite(b []byte) int {
	if len(b) == 0 {
		return 0
	}
	s.writes = call{b: b}
	_ = s.raw.Write(s.write)
	s.writes.b = nil
	return s.writes.n
}
