package foreground

import "io"

// maxBuffered is the capacity of an [orderedOutput] in bytes.
const maxBuffered = 256 << 10

// An orderedOutput buffers a task's output while earlier tasks are still being printed, so that the
// output can be fetched in advance. Once the buffer is full, writes block until it is the task's
// turn to print.
type orderedOutput struct {
	turn <-chan struct{} // closed when the task may print
	held []chunk
	size int // total bytes in the buffered chunks
}

// A chunk is a piece of buffered output and its destination.
type chunk struct {
	to   io.Writer
	data []byte
}

// writer returns a writer that forwards to the given writer through the buffer. The writers of one
// orderedOutput must not be used concurrently.
func (a *orderedOutput) writer(to io.Writer) io.Writer { return orderedWriter{a, to} }

// release waits for the task's turn, then flushes the buffer.
func (a *orderedOutput) release() error {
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

type orderedWriter struct {
	a  *orderedOutput
	to io.Writer
}

func (w orderedWriter) Write(p []byte) (int, error) {
	select {
	case <-w.a.turn:
	default:
		if w.a.size+len(p) <= maxBuffered {
			w.a.held = append(w.a.held, chunk{w.to, append([]byte(nil), p...)})
			w.a.size += len(p)
			return len(p), nil
		}
	}
	if err := w.a.release(); err != nil {
		return 0, err
	}
	return w.to.Write(p)
}
