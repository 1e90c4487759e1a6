//go:build !linux || !(amd64 || arm64)

package sysmon

import "golang.org/x/sys/unix"

// An FS asks about the open files of one file system; here in the ordinary way.
type FS struct{}

// FSOf returns the file system that has a path.
func FSOf(path string) FS { return FS{} }

// Fstat is [unix.Fstat].
func (FS) Fstat(fd int, stat *unix.Stat_t) error { return unix.Fstat(fd, stat) }

// Exists reports whether a file that is open, or a socket that is bound, still has its path.
func (FS) Exists(path string) bool { return unix.Access(path, unix.F_OK) == nil }
