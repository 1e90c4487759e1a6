package proc

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"syscall"
)

// wrapperName is the argv[0] that turns any program with this package into the wrapper.
const wrapperName = "mw-ulimit"

// Wrap returns a command that sets the limits and then executes the given command in the same process. Go cannot
// set limits between fork and exec, and a shell would change the environment. If the given command cannot be
// executed, the exit code is the errno, as in Slurm.
func (l Ulimits) Wrap(path string, argv []string) (string, []string) {
	if l == "" {
		return path, argv
	}
	self := "/proc/self/exe" // This path survives an upgrade, and needs no access to the program's directory.
	if runtime.GOOS != "linux" {
		self, _ = os.Executable() // An empty path fails to start.
	}
	return self, append([]string{wrapperName, string(l), path}, argv...)
}

// The wrapper runs during initialization, because only the main thread has the parent-death signal.
func init() {
	if len(os.Args) < 4 || os.Args[0] != wrapperName {
		return
	}
	limits, path, argv := Ulimits(os.Args[1]), os.Args[2], os.Args[3:]
	if err := limits.apply(); err != nil {
		fmt.Fprintln(os.Stderr, "mw: warning:", err)
	}
	err := syscall.Exec(path, argv, os.Environ())
	fmt.Fprintf(os.Stderr, "mw: %s: %v\n", argv[0], err)
	errno, _ := errors.AsType[syscall.Errno](err)
	os.Exit(max(int(errno), 1))
}
