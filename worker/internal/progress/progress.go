// Package progress tracks a worker's running attempts and the latest progress report of each.
//
//	b := progress.New()
//	a := b.Begin("task-0000000042", 1)
//	defer a.End()
//	a.Say(0.4, "page 3") // a handler reports directly
//	s := sockets.Take(a) // a command reports to the socket at s.Path
//	defer s.Free()
//	…
//	b.All() // the progress of all running attempts
//
// Progress is held in memory, one record per running attempt, and is never written to ZooKeeper.
package progress

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/sys/handover"
	"github.com/mwqueue/mw/task"
)

// A Board is the registry of a worker's running attempts. Its methods are safe for concurrent use.
type Board struct {
	firstReport chan struct{} // closed on the first progress report

	mu       sync.Mutex // guards the fields below and the last field of every Attempt
	running  map[*Attempt]struct{}
	reported bool // firstReport has been closed
}

// New returns an empty Board.
func New() *Board {
	return &Board{firstReport: make(chan struct{}), running: make(map[*Attempt]struct{})}
}

// An Attempt is a running attempt, as returned by [Board.Begin]. Reports to a nil Attempt are discarded.
type Attempt struct {
	board *Board
	last  task.Progress
	*callbacks
}

// callbacks holds an Attempt's function fields. They are behind a pointer to keep Attempt comparable.
type callbacks struct {
	// Filter, if not nil, rewrites the text of each report. It must be set before the first report.
	Filter func(text string) string

	// Connect, if not nil, takes over each file that a command sends to its [Socket]. It must not block.
	Connect func(*os.File)
}

// Begin registers an attempt of a task or array element. The caller must call End.
func (b *Board) Begin(id task.ID, number int) *Attempt {
	var both struct { // one allocation
		attempt   Attempt
		callbacks callbacks
	}
	a := &both.attempt
	*a = Attempt{b, task.Progress{Task: id, Attempt: number, Started: time.Now().UTC()}, &both.callbacks}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.running[a] = struct{}{}
	return a
}

// Say reports the attempt's progress, replacing any earlier report. See [task.NewProgress].
func (a *Attempt) Say(part float64, text string) { a.note(task.NewProgress(part, text)) }

// Clear withdraws the attempt's report.
func (a *Attempt) Clear() {
	a.board.mu.Lock()
	defer a.board.mu.Unlock()
	a.last.Part, a.last.Text, a.last.At = 0, "", time.Time{}
}

func (a *Attempt) note(p task.Progress) {
	if a == nil {
		return
	}
	if a.Filter != nil {
		p.Text = a.Filter(p.Text)
	}
	now, b := time.Now().UTC(), a.board
	b.mu.Lock()
	defer b.mu.Unlock()
	a.last.Part, a.last.Text, a.last.At = p.Part, p.Text, now
	if !b.reported {
		b.reported = true
		close(b.firstReport)
	}
}

// Last returns the attempt's latest progress report.
func (a *Attempt) Last() task.Progress {
	a.board.mu.Lock()
	defer a.board.mu.Unlock()
	return a.last
}

// End unregisters the attempt.
func (a *Attempt) End() {
	a.board.mu.Lock()
	defer a.board.mu.Unlock()
	delete(a.board.running, a)
}

// Said returns a channel that is closed once any attempt has reported progress.
func (b *Board) Said() <-chan struct{} { return b.firstReport }

// All returns the progress of all running attempts, sorted by task ID.
func (b *Board) All() []task.Progress {
	b.mu.Lock()
	all := make([]task.Progress, 0, len(b.running))
	for a := range b.running {
		all = append(all, a.last)
	}
	b.mu.Unlock()
	slices.SortFunc(all, func(a, b task.Progress) int { return task.CompareIDs(a.Task, b.Task) })
	return all
}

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
	if isOurs(filepath.Dir(path)) {
		_ = os.Chmod(path, socketMode) // Version 1.6.0 let every account send. Take replaces a socket whose file is gone.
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
