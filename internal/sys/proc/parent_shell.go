package proc

import (
	"os"
	"os/exec"
	"path"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

// This file finds the shell from which this process was started.

// knownShells lists the programs that count as a shell.
var knownShells = strings.Fields("sh ash dash bash rbash ksh ksh93 lksh mksh pdksh posh yash zsh rzsh csh bsd-csh tcsh fish rc")

// ParentShell returns the name of the nearest ancestor that is a shell, such as "bash", or "" if there is none.
func ParentShell() string {
	for pid := os.Getppid(); pid > 0; {
		shell, parent := inspect(pid)
		if shell != "" {
			return shell
		}
		pid = parent
	}
	return ""
}

// inspect returns the name of a process if it is a shell, and the PID of its parent, or 0.
func inspect(pid int) (shell string, parent int) {
	var program string
	if runtime.GOOS == "linux" {
		argv, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cmdline")
		program, _, _ = strings.Cut(string(argv), "\x00")
		p, _ := Find(pid)
		parent = p.Parent
	} else {
		out, _ := exec.Command("/bin/ps", "-o", "ppid=", "-o", "comm=", "-p", strconv.Itoa(pid)).Output()
		number, rest, _ := strings.Cut(strings.TrimSpace(string(out)), " ")
		parent, _ = strconv.Atoi(number)
		program = strings.TrimSpace(rest)
	}
	if name := strings.TrimPrefix(path.Base(program), "-"); slices.Contains(knownShells, name) { // A login shell is named "-bash".
		return name, parent
	}
	return "", parent
}
