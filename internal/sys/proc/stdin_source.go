package proc

import (
	"errors"
	"io"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// A StdinSource is the origin of this process's stdin.
type StdinSource int

const (
	StdinShared     StdinSource = iota // stdin is or may be the caller's own, as in a "while read" loop
	StdinRedirected                    // a shell has set up stdin for this command, as in "seq 5 | COMMAND"
	StdinProvided                      // another program has set up stdin, as sshd does for every command
)

// Stdin returns the origin of stdin, whose description is own. It looks through wrappers such as timeout(1).
func Stdin(own os.FileInfo) StdinSource {
	isUnreadFile := false
	if own.Mode().IsRegular() {
		if offset, err := os.Stdin.Seek(0, io.SeekCurrent); err != nil || offset > 0 {
			return StdinShared // The caller has read from it.
		}
		isUnreadFile = true
	}
	if runtime.GOOS != "linux" {
		return sharedUnless(isUnreadFile)
	}
	for pid := os.Getppid(); ; {
		shell, parent := inspect(pid)
		theirs, err := os.Stat(procPath(pid, "fd/0"))
		isShared, isHidden := err == nil && os.SameFile(own, theirs), errors.Is(err, os.ErrPermission)
		switch {
		case (isShared || isHidden) && isWrapper(pid):
			pid = parent
		case isHidden && shell != "":
			return sharedUnless(isUnreadFile)
		case isShared && redirectsBeforeFork(shell):
			return sharedUnless(isUnreadFile)
		case isShared:
			return StdinShared
		case shell != "":
			return StdinRedirected
		default:
			return StdinProvided
		}
	}
}

func sharedUnless(isRedirected bool) StdinSource {
	if isRedirected {
		return StdinRedirected
	}
	return StdinShared
}

// redirectsBeforeFork reports whether a shell applies a command's redirections to itself while the command runs.
func redirectsBeforeFork(shell string) bool {
	return shell != "" && !slices.Contains([]string{"bash", "rbash", "zsh", "rzsh"}, shell)
}

// isWrapper reports whether the arguments of a process end with those of this process.
func isWrapper(pid int) bool {
	argv, _ := os.ReadFile(procPath(pid, "cmdline"))
	return strings.HasSuffix(string(argv), "\x00"+strings.Join(os.Args[1:], "\x00")+"\x00")
}

// IsStdoutOfProcess reports whether a pipe is the stdout of a process of this account, as in a pipeline.
func IsStdoutOfProcess(pipe os.FileInfo) bool {
	stat, ok := pipe.Sys().(*syscall.Stat_t)
	if !ok {
		return false
	}
	name := "pipe:[" + strconv.FormatUint(stat.Ino, 10) + "]"
	entries, _ := os.ReadDir("/proc") // A system without /proc has no evidence.
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		pid, err := strconv.Atoi(e.Name())
		return err == nil && pipeName(procPath(pid, "fd/1")) == name
	})
}
