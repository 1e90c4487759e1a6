package step

import (
	"bufio"
	"bytes"
	"os"
	"strconv"
	"syscall"
)

const (
	// pmiDescriptor is the value of PMI_FD. It is above the descriptors that wrapper scripts redirect.
	pmiDescriptor = 100

	// maxPMILine is the length at which a line is passed on although it is incomplete.
	maxPMILine = 8 << 10
)

// A pmiSocket connects one rank to the launcher's PMI server.
type pmiSocket struct {
	file    *os.File
	replies chan []byte // holds the reply to the rank's only pending request
}

// openPMI gives the rank a socket for PMI, and returns the rank's end.
func (p *process) openPMI() (childEnd *os.File, err error) {
	syscall.ForkLock.RLock()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fds[0])
		syscall.CloseOnExec(fds[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, os.NewSyscallError("socketpair", err)
	}
	err = syscall.SetNonblock(fds[0], true) // Close interrupts a read only on a non-blocking file.
	p.pmi = pmiSocket{os.NewFile(uintptr(fds[0]), "pmi"), make(chan []byte, 1)}
	childEnd = os.NewFile(uintptr(fds[1]), "pmi")
	const firstExtraFile = 3
	p.cmd.ExtraFiles = append(make([]*os.File, pmiDescriptor-firstExtraFile), childEnd)
	p.cmd.Env = append(p.cmd.Env, "PMI_FD="+strconv.Itoa(pmiDescriptor))
	return childEnd, err
}

// relay passes a rank's requests to the launcher until the socket or the done channel is closed. It
// reads a request only after it has written the previous reply, so a rank cannot flood the launcher.
func (s pmiSocket) relay(to *stream, rank int, done <-chan struct{}) {
	for in := bufio.NewReaderSize(s.file, maxPMILine); ; {
		line, err := in.ReadSlice('\n')
		if err != nil && err != bufio.ErrBufferFull {
			return
		}
		to.send(framePMI, rank, bytes.TrimSuffix(line, []byte("\n")))
		select {
		case reply := <-s.replies:
			_, _ = s.file.Write(append(reply, '\n')) // The launcher receives the exit of a dead rank.
		case <-done:
			return
		}
	}
}

// deliver queues a reply for the rank. It never blocks.
func (s pmiSocket) deliver(reply []byte) {
	select {
	case s.replies <- reply:
	default:
	}
}
