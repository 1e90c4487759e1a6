//go:build !linux || !(amd64 || arm64)

package sysmon

import "golang.org/x/sys/unix"

// An FS asks about the open files of one file system; here in the ordinary way.
type FS struct{}

// FSOf returns the file system that has a path.
func FSOf(path string) FS { return FS{} }

// Fstat is [unix.Fstat].
func (FS) Fstat(fd int, stat *unix.Stat_t) error { return unix.Fstat(fd, stat) }

// A Path is that of a file which is open, or of a socket which is bound.
type Path struct{ name string }

// PathOf returns the path with that name, which is absolute.
func PathOf(name string) Path { return Path{name} }

// Exists reports whether there is still something with that name.
func (p Path) Exists() bool { return unix.Access(p.name, unix.F_OK) == nil }
