package bell

import (
	"os"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A Bell is an eventfd(2). Nobody reads it: the poller is edge-triggered, and each write is an edge. The zero Bell is
// ready for use.
type Bell struct {
	listening atomic.Bool // the receiver waits, and nobody has rung yet

	// Set by the first Receive, before listening is.
	file *os.File
	raw  syscall.RawConn
}

// Receive takes a token from c, and blocks until there is one. In a synctest bubble, time stands still meanwhile.
func (b *Bell) Receive(c <-chan struct{}) {
	if b.file == nil && !b.open() {
		<-c
		return
	}
	defer b.listening.Store(false)
	err := b.raw.Read(func(uintptr) bool {
		b.listening.Store(true) // first: a sender that does not see it has sent already
		select {
		case <-c:
			return true
		default:
			return false
		}
	})
	if err != nil { // it is closed, or cannot be polled
		<-c
	}
}

// open may fail for lack of a descriptor.
func (b *Bell) open() bool {
	fd, err := unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC)
	if err != nil {
		return false
	}
	b.file = os.NewFile(uintptr(fd), "bell")
	b.raw, _ = b.file.SyscallConn() // fails only for a nil file
	return true
}

// Ring wakes the receiver if it is in Receive. It never blocks.
func (b *Bell) Ring() {
	if b.listening.Load() && b.listening.Swap(false) {
		_ = b.raw.Control(addOne) // fails only if it is closed: then nobody waits for it
	}
}

// addOne cannot fail before the counter has reached 2⁶⁴ − 2.
func addOne(fd uintptr) {
	one := uint64(1)
	_, _, _ = unix.RawSyscall(unix.SYS_WRITE, fd, uintptr(unsafe.Pointer(&one)), unsafe.Sizeof(one))
}

// Close frees the descriptor. Only the receiver may call it.
func (b *Bell) Close() {
	if b.file != nil {
		_ = b.file.Close() // there is nothing to lose
	}
}
