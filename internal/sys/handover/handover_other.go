//go:build !linux

package handover

import "os"

// anonymousFile returns a private file without a name.
func anonymousFile() (*os.File, error) {
	f, err := os.CreateTemp("", "mw-handover")
	if err != nil {
		return nil, err
	}
	return f, os.Remove(f.Name())
}

// keepDeathSignal does nothing, because only Linux signals a process when its parent dies.
func keepDeathSignal() {}

// ignoreRequests does nothing outside Linux.
func ignoreRequests() (undo func()) { return func() {} }
