package progress

import (
	"net"
	"path/filepath"
	"strconv"

	"github.com/mwqueue/mw/internal/sys/handover"
	"github.com/mwqueue/mw/task"
)

// Save stops reading the socket, and passes it to the worker's next program.
func (s *Socket) Save(h *handover.Handover) handover.FD {
	s.mu.Lock()
	h.OnAbort(s.mu.Unlock)
	return h.Add(s.conn)
}

// Adopt takes over a socket from [Socket.Save]. It must be called before [Sockets.Take].
func (s *Sockets) Adopt(fd handover.FD, path string, of *Attempt) (*Socket, error) {
	conn, err := handover.Convert(fd, net.FileConn)
	if err != nil {
		return nil, err
	}
	socket := &Socket{Path: path, pool: s, conn: conn.(*net.UnixConn), attempt: of, line: make([]byte, maxLine)}
	if socket.raw, err = socket.conn.SyscallConn(); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	number, _ := strconv.Atoi(filepath.Base(path))
	s.dir, s.created, s.all = filepath.Dir(path), max(s.created, number), append(s.all, socket)
	s.listening.Go(socket.listen)
	return socket, nil
}

// Restore sets the attempt's start time and report to a result of [Attempt.Last].
func (a *Attempt) Restore(last task.Progress) {
	if !last.At.IsZero() {
		a.note(last)
	}
	a.board.mu.Lock()
	defer a.board.mu.Unlock()
	a.last = last
}
