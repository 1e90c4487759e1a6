package cmdline

import (
	"os"
	"path/filepath"
)

// StateDir returns $MW_DATA, which defaults to "mw" in the user's XDG state directory. It returns ""
// if there is no home directory.
func StateDir() string {
	if dir := os.Getenv("MW_DATA"); dir != "" {
		return dir
	}
	if state := os.Getenv("XDG_STATE_HOME"); state != "" {
		return filepath.Join(state, "mw")
	}
	if home, err := os.UserHomeDir(); err == nil {
		return filepath.Join(home, ".local", "state", "mw")
	}
	return ""
}
