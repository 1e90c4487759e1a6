//go:build unix && !linux

package wal

import "os"

// Datasync calls File.Sync, which uses F_FULLFSYNC on macOS.
func (f *osFile) Datasync() error { return f.Sync() }

// A directFile is a stub: direct I/O is only supported on Linux.
type directFile struct{}

func (*directFile) write(*os.File, []byte, int64) (done bool, err error) { return false, nil }
func (*directFile) close() error                                         { return nil }
