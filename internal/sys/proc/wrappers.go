package proc

import (
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
)

// MainReceivers returns the PIDs that must receive a signal for the command with the given first process.
// If that process is a wrapper, they are the command line's programs that handle the signal. Otherwise,
// or if there are none, the receiver is the first process.
//
// A wrapper is a shell that runs a command line and has no trap for the signal. Most signals would kill
// it, and thereby end the command.
func MainReceivers(first int, sig syscall.Signal) (pids []int) {
	Walk(func(p Process) bool {
		isWrapper := p.isWrapper(sig)
		if isJobControl(sig) || !isWrapper && p.Handles(sig) {
			pids = append(pids, p.PID)
		}
		return isWrapper
	}, first)
	if len(pids) == 0 {
		return []int{first}
	}
	return pids
}

// GroupReceivers returns the arguments of kill(2) that send a signal to the process group of a command's
// first process. If a program handles the signal, wrappers are omitted; see [MainReceivers].
func GroupReceivers(first int, sig syscall.Signal) (pids []int) {
	var handled, wrapped bool
	if leader, ok := Find(first); ok && !isJobControl(sig) {
		// The group's orphans are children of the leader's parent, which is a subreaper.
		inGroup := func(p Process) bool { return p.Group == first }
		for _, p := range Walk(inGroup, Children(leader.Parent)...) {
			switch {
			case !inGroup(p):
			case p.isWrapper(sig):
				wrapped = true
			default:
				pids, handled = append(pids, p.PID), handled || p.Handles(sig)
			}
		}
	}
	if !handled || !wrapped {
		return []int{-first}
	}
	return pids
}

func isJobControl(sig syscall.Signal) bool {
	return sig == syscall.SIGSTOP || sig == syscall.SIGTSTP || sig == syscall.SIGCONT
}

var shells = []string{"sh", "ash", "bash", "dash", "ksh", "mksh", "zsh"}

func (p Process) isWrapper(sig syscall.Signal) bool {
	line, _ := os.ReadFile(procPath(p.PID, "cmdline"))
	argv := strings.Split(string(line), "\x00")
	if !slices.Contains(shells, path.Base(argv[0])) || !hasCommandOption(argv[1:]) {
		return false
	}
	if sig == syscall.SIGINT { // Shells catch this signal even without a trap.
		return !strings.Contains(string(line), "trap ")
	}
	return !has(p.caught, sig)
}

// hasCommandOption reports whether a shell's leading options include -c.
func hasCommandOption(args []string) bool {
	for _, arg := range args {
		if !strings.HasPrefix(arg, "-") {
			break
		}
		if !strings.HasPrefix(arg, "--") && strings.Contains(arg, "c") {
			return true
		}
	}
	return false
}
