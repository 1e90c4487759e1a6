// Package handover replaces the running program with another version of itself, and passes state and open
// files to it. The process keeps its ID and its children.
//
//	var h handover.Handover                     // in the old program
//	defer h.Abort()
//	state.Socket = h.Add(socket)
//	err := h.Exec(path, args, state)            // returns only if it fails
//
//	ok, err := handover.Receive(&state)         // in the new program
//	socket := state.Socket.File("socket")
package handover

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"runtime"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// variable names the environment variable that holds the descriptor of the encoded envelope.
const variable = "MW_HANDOVER"

type envelope struct {
	Files []FD
	State any
}

// An FD is a file descriptor that is passed to the new program. The zero value means no file.
type FD int

// File returns the descriptor as a file, or nil for the zero FD. Call it once, in the new program.
func (fd FD) File(name string) *os.File {
	if fd == 0 {
		return nil
	}
	return os.NewFile(uintptr(fd), name)
}

// Convert passes the descriptor to a function such as [net.FileConn], and closes it.
func Convert[T any](fd FD, convert func(*os.File) (T, error)) (T, error) {
	f := os.NewFile(uintptr(fd), "inherited")
	defer f.Close()
	return convert(f)
}

// A Handover collects the files to pass. The zero value is ready to use.
type Handover struct {
	files []FD
	undo  []func()
	err   error
}

// Add passes a file or socket. [Handover.Exec] reports any error.
func (h *Handover) Add(file any) FD {
	conn, ok := file.(syscall.Conn)
	if !ok {
		h.err = fmt.Errorf("a %T has no file descriptor", file)
		return 0
	}
	const lowest = 3 // above the standard streams
	var fd int
	var dupErr error
	raw, err := conn.SyscallConn()
	if err == nil {
		err = raw.Control(func(own uintptr) { fd, dupErr = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, lowest) })
	}
	if err = cmp.Or(err, dupErr); err != nil {
		h.err = fmt.Errorf("duplicate a file descriptor: %w", err)
		return 0
	}
	h.files = append(h.files, FD(fd))
	h.OnAbort(func() { _ = unix.Close(fd) })
	return FD(fd)
}

// OnAbort registers a function for [Handover.Abort]. A component that has saved its state stays locked until then.
func (h *Handover) OnAbort(undo func()) { h.undo = append(h.undo, undo) }

// Abort lets the old program continue.
func (h *Handover) Abort() {
	for _, undo := range slices.Backward(h.undo) {
		undo()
	}
	*h = Handover{}
}

// Exec executes the program with the arguments and this process's environment. The state is encoded as JSON.
func (h *Handover) Exec(program string, args []string, state any) error {
	f, err := anonymousFile()
	if err != nil {
		return err
	}
	defer f.Close()
	err = json.NewEncoder(f).Encode(envelope{h.files, state})
	env := append(os.Environ(), fmt.Sprintf("%s=%d", variable, h.Add(f)))
	if err = cmp.Or(err, h.err); err != nil {
		return err
	}

	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	keepDeathSignal()
	syscall.ForkLock.RLock() // No other child may inherit the files.
	defer syscall.ForkLock.RUnlock()
	defer closeOnExec(h.files)
	defer ignoreRequests()()
	for _, fd := range h.files {
		if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETFD, 0); err != nil {
			return err
		}
	}
	return fmt.Errorf("execute %s: %w", program, syscall.Exec(program, append([]string{os.Args[0]}, args...), env))
}

// Receive decodes the old program's state, and reports whether there was an old program. It must be called before
// the process starts a child.
func Receive(state any) (ok bool, err error) {
	fd, err := strconv.Atoi(os.Getenv(variable))
	if err != nil || fd <= 0 {
		return false, nil
	}
	_ = os.Unsetenv(variable)
	f := FD(fd).File(variable)
	defer f.Close()
	e := envelope{State: state}
	if err := json.NewDecoder(io.NewSectionReader(f, 0, math.MaxInt64)).Decode(&e); err != nil {
		return false, fmt.Errorf("read the state of the previous program: %w", err)
	}
	closeOnExec(e.Files)
	return true, nil
}

func closeOnExec(files []FD) {
	for _, fd := range files {
		syscall.CloseOnExec(int(fd))
	}
}
