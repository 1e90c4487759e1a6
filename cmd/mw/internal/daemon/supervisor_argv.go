package daemon

import (
	"fmt"
	"os"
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
