package proc

import (
	"os"
	"strings"
)

// Outermost searches a process and its descendants for processes with the given name. It does not
// search below a match. It returns nil on systems without /proc.
func Outermost(root int, name string) (pids []int) {
	Walk(func(p Process) bool {
		comm, _ := os.ReadFile(procPath(p.PID, "comm"))
		matches := string(comm) == name+"\n"
		if matches {
			pids = append(pids, p.PID)
		}
		return !matches
	}, root)
	return pids
}

// RunningChildren returns the number of this process's children for which [KeepsRunning] is true.
func RunningChildren() (n int) {
	for _, pid := range Children(os.Getpid()) {
		if KeepsRunning(pid) {
			n++
		}
	}
	return n
}

// KeepsRunning reports whether a process has neither exited nor a pending signal. A command that ends
// with "kill $!" has stopped its background job itself. The result is false on systems without /proc.
func KeepsRunning(pid int) bool {
	status, err := os.ReadFile(procPath(pid, "status"))
	for line := range strings.Lines(string(status)) {
		name, value, _ := strings.Cut(line, ":")
		value = strings.TrimSpace(value)
		switch name {
		case "State":
			if strings.HasPrefix(value, "Z") || strings.HasPrefix(value, "X") {
				return false
			}
		case "ShdPnd":
			return strings.Trim(value, "0") == ""
		}
	}
	return err == nil
}
