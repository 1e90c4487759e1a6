package proc

import (
	"bytes"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Pending returns those of the signals that were sent to this process, but that no handler has received.
//
// The kernel normally gives a signal to the main thread, which may be descheduled between taking the signal
// and running the handler. Pending therefore waits briefly if that thread is busy.
func Pending(signals ...os.Signal) (pending []os.Signal) {
	const firstPause, lastPause = 50 * time.Microsecond, 100 * time.Millisecond
	for pause := firstPause; ; pause *= 2 {
		status := ownStatus()
		set, _ := strconv.ParseUint(statusField(status, "ShdPnd"), 16, 64)
		for _, sig := range signals {
			if has(set, sig.(syscall.Signal)) {
				pending = append(pending, sig)
			}
		}
		isBusy := strings.ContainsAny(statusField(status, "State"), "RD")
		if !isBusy || pause > lastPause || onMainThread() {
			return pending
		}
		time.Sleep(pause)
	}
}

// ownStatusFile stays open, because opening and closing it costs more than reading it. It is nil without /proc.
var ownStatusFile = sync.OnceValue(func() *os.File {
	f, _ := os.Open(ownStatusPath)
	return f
})

const ownStatusPath = "/proc/self/status"

// ownStatus returns the current content of /proc/self/status.
func ownStatus() []byte {
	if f := ownStatusFile(); f != nil {
		status := make([]byte, 2<<10) // too small only for a process with very many groups or CPUs
		if n, err := syscall.Pread(int(f.Fd()), status, 0); err == nil && n < len(status) {
			return status[:n]
		}
	}
	status, _ := os.ReadFile(ownStatusPath)
	return status
}

func statusField(status []byte, name string) string {
	_, rest, _ := bytes.Cut(status, []byte("\n"+name+":\t"))
	value, _, _ := bytes.Cut(rest, []byte("\n"))
	return string(value)
}

func onMainThread() bool {
	link, _ := os.Readlink("/proc/thread-self")
	process, thread, _ := strings.Cut(link, "/task/")
	return process == thread
}

// HadHandler reports whether a child that has exited, but has not been reaped, had chosen to handle a signal.
// A runtime that handles all signals, as Go and Java do, does not count.
func HadHandler(pid int, sig syscall.Signal) bool {
	status, _ := os.ReadFile(procPath(pid, "status"))
	caught, _ := strconv.ParseUint(statusField(status, "SigCgt"), 16, 64)
	isRuntime := has(caught, syscall.SIGSEGV) && has(caught, syscall.SIGQUIT)
	return has(caught, sig) && !isRuntime
}
