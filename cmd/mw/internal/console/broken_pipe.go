package console

import (
	"errors"
	"io"
	"os"
	"os/signal"
	"syscall"
)

// IgnoreBrokenPipe keeps a write to stdout or stderr that nobody reads from ending
// this program, until restore is called: there is a task to cancel first. The
// write fails with EPIPE.
func IgnoreBrokenPipe() (restore func()) {
	pipes := make(chan os.Signal, 1)
	signal.Notify(pipes, syscall.SIGPIPE)
	return func() { signal.Stop(pipes) }
}

// A PipeWriter is an output of ours that may lose its reader. From then on it
// throws away what it is given, so that the task is attended to its end. One
// goroutine at a time may write.
type PipeWriter struct {
	W       io.Writer
	Signals chan<- os.Signal // gets one SIGPIPE; nil: nobody is to know
	Broken  bool
}

func (u *PipeWriter) Write(p []byte) (int, error) {
	if u.Broken {
		return len(p), nil
	}
	n, err := u.W.Write(p)
	if !errors.Is(err, syscall.EPIPE) {
		return n, err
	}
	u.Broken = true
	select {
	case u.Signals <- syscall.SIGPIPE:
	default: // or it is full of signals to end
	}
	return len(p), nil
}
