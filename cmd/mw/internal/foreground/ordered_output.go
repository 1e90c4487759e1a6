package foreground

import "io"

// maxAhead is how many bytes an [ahead] holds back.
const maxAhead = 256 << 10

// ahead lets a task's output be fetched while others are still printing. It holds back what comes
// until it is the task's turn, and has the rest wait when that is much.
type ahead struct {
	turn <-chan struct{} // closed when it is the task's turn
	held []piece
	size int // of all held
}

// A piece is a part of an output, and where it goes.
type piece struct {
	to   io.Writer
	data []byte
}

// writer returns a writer whose output goes to that one in time. One goroutine at a time writes
// to all writers of an ahead.
func (a *ahead) writer(to io.Writer) io.Writer { return aheadWriter{a, to} }

// release waits for the task's turn, and writes what was held back.
func (a *ahead) release() error {
	<-a.turn
	held := a.held
	a.held, a.size = nil, 0
	for _, p := range held {
		if _, err := p.to.Write(p.data); err != nil {
			return err
		}
	}
	return nil
}

type aheadWriter struct {
	a  *ahead
	to io.Writer
}

func (w aheadWriter) Write(p []byte) (int, error) {
	select {
	case <-w.a.turn:
	default:
		if w.a.size+len(p) <= maxAhead {
			w.a.held = append(w.a.held, piece{w.to, append([]byte(nil), p...)})
			w.a.size += len(p)
			return len(p), nil
		}
	}
	if err := w.a.release(); err != nil {
		return 0, err
	}
	return w.to.Write(p)
}
