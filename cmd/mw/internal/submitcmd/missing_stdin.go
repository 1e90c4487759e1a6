package submitcmd

import (
	"io"
	"os"
	"runtime"
	"time"

	"github.com/mwqueue/mw/internal/syntax/shellinputs"
	"github.com/mwqueue/mw/internal/sys/proc"
	"golang.org/x/sys/unix"
)

// pipePatience is how long an empty pipe gets to receive data or to be closed, if that decides about a refusal.
const pipePatience = 500 * time.Millisecond

// isStdinForCommand reports whether this process's stdin has content that is meant for a command with the given use
// of its stdin. It never consumes the content, which may belong to an enclosing "while read" loop.
//
// A stdin that the caller shares is meant for the command only if the command is certain to read it. An empty pipe
// counts only in a pipeline, because ssh and CI runners provide one for every command.
func isStdinForCommand(use shellinputs.StdinUse) bool {
	info, err := os.Stdin.Stat()
	if err != nil || use == shellinputs.IgnoresStdin || info.Mode()&os.ModeDevice != 0 {
		return false
	}
	source := proc.Stdin(info)
	if source == proc.StdinShared && use != shellinputs.ReadsStdin {
		return false
	}
	if info.Mode().IsRegular() {
		offset, err := os.Stdin.Seek(0, io.SeekCurrent)
		return err == nil && offset < info.Size()
	}
	if hasData, isClosed := pollStdin(0); hasData || isClosed {
		return hasData
	}
	flags, _ := unix.FcntlInt(uintptr(unix.Stdin), unix.F_GETFL, 0) // The pipe of a pipeline is never open for writing too.
	isPipeline := flags&unix.O_ACCMODE == unix.O_RDONLY && (source == proc.StdinRedirected || proc.IsStdoutOfProcess(info))
	if !isPipeline && use != shellinputs.ReadsStdin {
		return false
	}
	hasData, isClosed := pollStdin(pipePatience)
	return hasData || isPipeline && !isClosed
}

// pollStdin returns the state of the pipe or socket on stdin. It blocks until stdin has data or is closed, but at most
// for the timeout.
func pollStdin(timeout time.Duration) (hasData, isClosed bool) {
	fds := []unix.PollFd{{Fd: int32(unix.Stdin), Events: unix.POLLIN}}
	for deadline := time.Now().Add(timeout); ; {
		if _, err := unix.Poll(fds, int(max(0, time.Until(deadline).Milliseconds()))); err != unix.EINTR {
			break
		}
	}
	if fds[0].Revents&unix.POLLIN == 0 {
		return false, fds[0].Revents != 0
	}
	n, _, err := unix.Recvfrom(unix.Stdin, make([]byte, 1), unix.MSG_PEEK|unix.MSG_DONTWAIT)
	switch {
	case err != unix.ENOTSOCK: // A socket is also readable at its end.
		hasData = n > 0
	case runtime.GOOS == "darwin": // A pipe on macOS is too, but its size shows whether it has content.
		info, err := os.Stdin.Stat()
		hasData = err == nil && info.Size() > 0
	default:
		hasData = true
	}
	return hasData, !hasData
}
