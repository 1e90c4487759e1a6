package cmdline

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// GuardArgv returns the command line that starts this executable as the process supervisor, "mw
// guard".
func GuardArgv() ([]string, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("locate the mw executable: %w", err)
	}
	return []string{self, "guard"}, nil
}

// InstalledPath returns the absolute path through which this executable was started. Unlike [os.Executable], it keeps
// symbolic links, so it leads to the new version after an upgrade has switched one of them.
func InstalledPath() (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("locate the mw executable: %w", err)
	}
	path, err := exec.LookPath(os.Args[0])
	if err == nil {
		path, err = filepath.Abs(path)
	}
	if err != nil || !isSameFile(path, self) { // The parent process can choose any name.
		return self, nil
	}
	return path, nil
}

func isSameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}
