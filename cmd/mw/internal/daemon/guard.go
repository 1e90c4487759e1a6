package daemon

import (
	"fmt"
	"os"
)

// GuardArgv starts this program again as a guard.
func GuardArgv() ([]string, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find this program: %w", err)
	}
	return []string{self, "guard"}, nil
}
