package blob

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"syscall"
)

// These errors are temporary. A [Store] retries them.
var (
	// ErrUnavailable marks an error after which a retry may succeed.
	ErrUnavailable = errors.New("the blob store is unavailable")

	// ErrStoreMissing reports that the location has no store, for example because a directory is not
	// mounted. It always comes with ErrUnavailable.
	ErrStoreMissing = errors.New("the store is missing")

	// ErrRerouted reports that a back end has switched to another way of reaching the store. The
	// request is repeated once, even by a store without patience.
	ErrRerouted = Unavailable(errors.New("switching to a master"))
)

// These errors are permanent: a retry fails until an operator has acted.
var (
	// ErrNotFound reports that a reachable store lacks an object.
	ErrNotFound = errors.New("not found in the blob store")

	// ErrDenied reports missing permissions, invalid credentials or a read-only file system.
	ErrDenied = errors.New("the blob store denied access")

	// ErrFull reports a full disk or an exhausted quota.
	ErrFull = errors.New("the blob store is full")
)

// Unavailable wraps err in [ErrUnavailable].
func Unavailable(err error) error { return wrap(ErrUnavailable, err) }

// StoreMissing wraps err in [ErrStoreMissing] and [ErrUnavailable].
func StoreMissing(err error) error { return Unavailable(wrap(ErrStoreMissing, err)) }

func wrap(class, err error) error {
	if errors.Is(err, class) {
		return err
	}
	return fmt.Errorf("%w: %w", class, err)
}

// Detail returns the text of an error without the leading names of its classes.
func Detail(err error) string {
	text := err.Error()
	for _, class := range []error{ErrUnavailable, ErrStoreMissing, ErrDenied, ErrFull} {
		text = strings.TrimPrefix(text, class.Error()+": ")
	}
	return text
}

// A SourceError reports that the data of an upload could not be read, or changed after it was hashed.
type SourceError struct{ Err error }

func (e *SourceError) Error() string { return e.Err.Error() }
func (e *SourceError) Unwrap() error { return e.Err }

// Classify wraps a back end's file system error in [ErrFull], [ErrDenied] or [ErrUnavailable]. It
// returns other errors unchanged.
func Classify(err error) error {
	is := func(targets ...error) bool {
		return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
	}
	_, isSource := errors.AsType[*SourceError](err)
	switch {
	case err == nil || isSource || is(ErrUnavailable):
		return err
	case is(syscall.ENOSPC, syscall.EDQUOT):
		return wrap(ErrFull, err)
	case is(fs.ErrPermission, syscall.EROFS):
		return wrap(ErrDenied, err)
	case is(syscall.EIO, syscall.ESTALE, syscall.ETIMEDOUT, syscall.ENOTCONN, syscall.EHOSTDOWN), // network file systems
		is(syscall.EMFILE, syscall.ENFILE, syscall.EAGAIN):
		return Unavailable(err)
	}
	return err
}
