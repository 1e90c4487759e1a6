package submitcmd

import (
	"io"
	"os"

	"github.com/mwqueue/mw/internal/sys/proc"
	"golang.org/x/sys/unix"
)

// hintUnusedStdin prints a hint if stdin is a file or a pipe whose content was meant for the command. It never
// reads stdin, and it prints nothing for the input of an enclosing "while read" loop.
//
// An empty pipe from another program is no evidence, because ssh and CI runners always provide one. The caller must
// therefore call the returned function before it exits, which checks whether data has arrived.
func hintUnusedStdin() (recheck func()) {
	hintIf := func(isUnused bool) {
		if isUnused {
			noteOnce("hint: stdin is not sent to the command; add --stdin to send it")
		}
	}
	switch info, err := os.Stdin.Stat(); {
	case err != nil:
	case info.Mode().IsRegular():
		at, err := os.Stdin.Seek(0, io.SeekCurrent)
		hintIf(err == nil && at == 0 && info.Size() > 0)
	case info.Mode()&os.ModeNamedPipe != 0:
		hasData, isClosed := pollStdin()
		if isClosed && !hasData {
			break
		}
		source := proc.Stdin()
		hintIf(source == proc.StdinRedirected || source == proc.StdinUnknown && hasData)
		return func() {
			hasData, _ := pollStdin()
			hintIf(source == proc.StdinUnknown && hasData)
		}
	}
	return func() {}
}

// pollStdin returns the state of the pipe on stdin without blocking.
func pollStdin() (hasData, isClosed bool) {
	fds := []unix.PollFd{{Fd: int32(unix.Stdin), Events: unix.POLLIN}}
	_, _ = unix.Poll(fds, 0) // After an error, no event is set.
	return fds[0].Revents&unix.POLLIN != 0, fds[0].Revents&unix.POLLHUP != 0
}
