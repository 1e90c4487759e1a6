package step

import (
	"errors"
	"os"

	"github.com/creack/pty"
	"golang.org/x/sys/unix"
)

// openTerminal connects the rank's standard streams to a new pseudo-terminal, and returns the rank's end.
func (p *process) openTerminal(size Window) (childEnds []*os.File, err error) {
	blocking, tty, err := pty.Open()
	if err != nil {
		return nil, err
	}
	defer blocking.Close()
	childEnds = []*os.File{tty}
	// Deadlines work only on a file that is non-blocking when os.NewFile is called.
	fd, err := unix.FcntlInt(blocking.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return childEnds, err
	}
	if err := unix.SetNonblock(fd, true); err != nil {
		return childEnds, errors.Join(err, unix.Close(fd))
	}
	p.stdin = os.NewFile(uintptr(fd), blocking.Name())
	p.outputs = []*os.File{p.stdin}
	resize(p.stdin, size)
	p.cmd.Stdin, p.cmd.Stdout, p.cmd.Stderr = tty, tty, tty
	p.cmd.SysProcAttr.Setpgid, p.cmd.SysProcAttr.Setsid, p.cmd.SysProcAttr.Setctty = false, true, true
	return childEnds, nil
}

func resize(terminal *os.File, size Window) {
	if raw, err := terminal.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.IoctlSetWinsize(int(fd), unix.TIOCSWINSZ, &unix.Winsize{Row: size.Rows, Col: size.Columns})
		})
	}
}
