package procusage

import (
	"os"
	"strconv"
	"strings"
)

// Outermost searches a process and its descendants for processes with the given name. It does not
// search below a match. It returns nil on systems without /proc.
func Outermost(root int, name string) (pids []int) {
	seen := make(map[string]bool)
	for todo := []string{strconv.Itoa(root)}; len(todo) > 0; todo = todo[1:] {
		if seen[todo[0]] {
			continue
		}
		seen[todo[0]] = true
		dir := "/proc/" + todo[0]
		if comm, _ := os.ReadFile(dir + "/comm"); string(comm) != name+"\n" {
			todo = append(todo, childrenOf(dir)...)
		} else if pid, err := strconv.Atoi(todo[0]); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

// childrenOf returns the PIDs of the children of the process with the given directory in /proc.
func childrenOf(dir string) (pids []string) {
	threads, _ := os.ReadDir(dir + "/task")
	for _, t := range threads {
		children, _ := os.ReadFile(dir + "/task/" + t.Name() + "/children")
		pids = append(pids, strings.Fields(string(children))...)
	}
	return pids
}

// RunningChildren returns the number of this process's children for which [KeepsRunning] is true.
func RunningChildren() (n int) {
	for _, child := range childrenOf("/proc/self") {
		if pid, err := strconv.Atoi(child); err == nil && KeepsRunning(pid) {
			n++
		}
	}
	return n
}

// KeepsRunning reports whether a process has neither exited nor a pending signal. A command that ends
// with "kill $!" has stopped its background job itself. The result is false on systems without /proc.
func KeepsRunning(pid int) bool {
	status, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/status")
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
