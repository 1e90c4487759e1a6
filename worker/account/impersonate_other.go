//go:build !linux

package account

import "golang.org/x/sys/unix"

// Do calls f. On platforms other than Linux, [Find] always fails, so there is no user to switch to.
func (a *Account) Do(f func() error) error { return f() }

// Access checks the permission for a file with access(2).
func (a *Account) Access(path string, how uint32) error { return unix.Access(path, how) }
