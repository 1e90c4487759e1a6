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

// A StdinSource is the origin of this process's stdin.
type StdinSource int

const (
	StdinUnknown    StdinSource = iota // a program other than a shell has set up stdin, or the system has no /proc
	StdinRedirected                    // a shell has set up stdin for this command, as in "seq 5 | COMMAND"
	StdinShared                        // stdin is the shell's own, as in a "while read" loop
)

// Stdin returns the origin of stdin. It looks through wrappers that pass on their own stdin, such as timeout(1).
func Stdin() StdinSource {
	own, err := os.Stdin.Stat()
	for pid := os.Getppid(); err == nil; {
		theirs, err := os.Stat("/proc/" + strconv.Itoa(pid) + "/fd/0")
		if err != nil {
			break
		}
		shell, parent := inspect(pid)
		switch isSame := os.SameFile(own, theirs); {
		case shell != "" && isSame:
			return StdinShared
		case shell != "":
			return StdinRedirected
		case !isSame:
			return StdinUnknown
		}
		pid = parent
	}
	return StdinUnknown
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
