//go:build amd64 || arm64

package sysmon

import (
	"path/filepath"
	"unsafe"

	"golang.org/x/sys/unix"
)

// An FS asks about the open files of one file system. The kernel has these in memory if the file system is local;
// one on another machine may not answer for long, and is asked in the ordinary way. So is the zero FS.
type FS struct{ local bool }

// FSOf returns the file system that has a path.
func FSOf(path string) FS {
	var s unix.Statfs_t
	if unix.Statfs(path, &s) != nil {
		return FS{}
	}
	switch uint32(s.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, unix.TMPFS_MAGIC,
		unix.OVERLAYFS_SUPER_MAGIC:
		return FS{local: true}
	}
	return FS{}
}

// Fstat is [unix.Fstat].
func (f FS) Fstat(fd int, stat *unix.Stat_t) error {
	if !f.local {
		return unix.Fstat(fd, stat)
	}
	if _, _, errno := unix.RawSyscall(unix.SYS_FSTAT, uintptr(fd), uintptr(unsafe.Pointer(stat)), 0); errno != 0 {
		return errno
	}
	return nil
}

// A Path is that of a file which is open, or of a socket which is bound. So the kernel has the directories on its
// way in memory, if all of them are local.
type Path struct {
	name  string
	local bool
}

// PathOf returns the path with that name, which is absolute.
func PathOf(name string) Path {
	resolved, err := filepath.EvalSymlinks(name)
	local := err == nil && resolved == name && filepath.IsAbs(name) // a link may lead anywhere
	for at := name; local && at != "/"; {
		at = filepath.Dir(at)
		local = FSOf(at).local
	}
	return Path{name, local}
}

// Exists reports whether there is still something with that name.
func (p Path) Exists() bool {
	if !p.local {
		return unix.Access(p.name, unix.F_OK) == nil
	}
	name, err := unix.BytePtrFromString(p.name)
	if err != nil {
		return false
	}
	here := unix.AT_FDCWD
	_, _, errno := unix.RawSyscall(unix.SYS_FACCESSAT, uintptr(here), uintptr(unsafe.Pointer(name)), unix.F_OK)
	return errno == 0
}
