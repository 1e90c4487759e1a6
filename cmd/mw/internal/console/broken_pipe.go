package console

import (
	"errors"
	"io"
	"os"
	"os/signal"
	"syscall"
)

// IgnoreBrokenPipe keeps SIGPIPE from killing the process until the returned restore function is
// called. A write to a closed stdout or stderr pipe fails with EPIPE instead, so the caller can
// cancel its task before exiting.
func IgnoreBrokenPipe() (restore func()) {
	pipes := make(chan os.Signal, 1)
	signal.Notify(pipes, syscall.SIGPIPE)
	return func() { signal.Stop(pipes) }
}

// A PipeWriter wraps an output whose reader may go away. After the pipe breaks, it discards all
// writes, so that the caller can keep waiting for its task. A PipeWriter is not safe for concurrent
// use.
type PipeWriter struct {
	W       io.Writer
	Signals chan<- os.Signal // receives one SIGPIPE when the pipe breaks; may be nil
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
	// The handler is never removed. Otherwise a late write by another goroutine would kill the process.
	IgnoreBrokenPipe()
	select {
	case u.Signals <- syscall.SIGPIPE:
	default: // The channel is nil or already full of signals.
	}
	return len(p), nil
}
