package wal

import (
	"errors"
	"fmt"
	"syscall"
)

// These errors mean that a data directory cannot be opened. The directory was not modified.
var (
	// ErrLocked means that another process has the directory open.
	ErrLocked = errors.New("wal: in use by another server")

	// ErrVersion means that the directory has an unsupported format version.
	ErrVersion = errors.New("wal: other format")

	// ErrForeign means that the directory is not empty and is not an mw data directory.
	ErrForeign = errors.New("wal: not a data directory")

	// ErrDamaged matches every [DamageError] in errors.Is.
	ErrDamaged = errors.New("wal: damaged")
)

// These errors affect a single call. The log remains usable.
var (
	// ErrDiskFull means that preparing a segment or writing a snapshot failed for lack of disk
	// space or file descriptors. Nothing was written, and the call may be retried.
	ErrDiskFull = errors.New("wal: disk full")

	// ErrCompacted means that the entry was removed because a snapshot covers it.
	ErrCompacted = errors.New("wal: entry was truncated")

	// ErrUnavailable means that the entry is beyond the end of the log.
	ErrUnavailable = errors.New("wal: no such entry")

	// ErrTooLarge means that the entries of one Append exceed [Options].MaxGroupBytes.
	ErrTooLarge = errors.New("wal: group too large")
)

// These errors are permanent: the log cannot be used again. The process must exit, because only
// recovery can determine what is on disk.
var (
	// ErrFailed means that this or an earlier write or sync failed. The operation is never retried,
	// because the kernel may mark lost pages as clean after a failed fsync.
	ErrFailed = errors.New("wal: write failed")

	// ErrClosed means that the log was closed.
	ErrClosed = errors.New("wal: closed")
)

// A DamageError reports corruption in a file. An incomplete write at the end of the log (a torn
// tail) is not a DamageError, because recovery truncates it.
type DamageError struct {
	File   string // path
	Offset int64  // offset of the first byte that cannot be trusted
	Reason string
}

// Error returns one line with file and offset.
func (e *DamageError) Error() string {
	return fmt.Sprintf("%v: %s at offset %d: %s", ErrDamaged, e.File, e.Offset, e.Reason)
}

// Is makes errors.Is(err, ErrDamaged) true.
func (e *DamageError) Is(target error) bool { return target == ErrDamaged }

// wrapDiskFull wraps out-of-space errors in ErrDiskFull, and returns other errors unchanged.
// Running out of file descriptors also counts as ErrDiskFull, because the condition is temporary
// and nothing was written.
func wrapDiskFull(err error) error {
	switch {
	case errors.Is(err, ErrDiskFull):
		return err
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return fmt.Errorf("%w: %w", ErrDiskFull, err)
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return fdLimitError{err}
	}
	return err
}

// fdLimitError is the error for running out of file descriptors. It matches ErrDiskFull in
// errors.Is, but has its own message.
type fdLimitError struct{ err error }

func (e fdLimitError) Error() string   { return "wal: out of file descriptors: " + e.err.Error() }
func (e fdLimitError) Unwrap() []error { return []error{ErrDiskFull, e.err} }

// classifyError wraps a file system error in ErrDiskFull or ErrFailed.
func classifyError(err error) error {
	if err = wrapDiskFull(err); errors.Is(err, ErrDiskFull) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrFailed, err)
}
