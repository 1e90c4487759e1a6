package progress

import (
	"os"
	"syscall"

	"github.com/mwqueue/mw/internal/sys/rawio"
)

// receive reads one datagram. If a file descriptor is attached, receive passes it to the attempt, and
// isReport is false.
func (s *Socket) receive(fd uintptr, discardFiles bool) (n int, isReport bool, err error) {
	if discardFiles {
		n, errno := rawio.Read(fd, s.line)
		if errno != 0 {
			return 0, false, errno
		}
		return n, true, nil
	}
	control := make([]byte, syscall.CmsgSpace(4))
	n, size, _, _, err := syscall.Recvmsg(int(fd), s.line, control, 0)
	if err != nil || size == 0 {
		return n, true, err
	}
	messages, _ := syscall.ParseSocketControlMessage(control[:size]) // The kernel wrote these messages.
	for _, m := range messages {
		fds, _ := syscall.ParseUnixRights(&m) // Other kinds of messages carry no descriptors.
		for _, passed := range fds {
			syscall.CloseOnExec(passed)
			if f := os.NewFile(uintptr(passed), "command"); s.attempt != nil && s.attempt.Connect != nil {
				s.attempt.Connect(f)
			} else {
				_ = f.Close()
			}
		}
	}
	return n, false, nil
}
