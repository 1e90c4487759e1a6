package client

import (
	"errors"
	"fmt"

	"github.com/mwqueue/mw/zkserver/wire"
)

// These errors stop the client. Every later call returns the same error.
var (
	ErrClosed         = errors.New("client: closed")
	ErrSessionExpired = errors.New("client: session expired")
	ErrAuthFailed     = errors.New("client: authentication failed")
)

// These errors fail a single call. The client keeps running.
var (
	// ErrConnectionLost means that the connection was lost before the reply arrived. The request
	// may or may not have been applied.
	ErrConnectionLost = errors.New("client: connection lost")

	// ErrNotConnected means that the context was done before a connection was available, so the
	// request was not sent. It is wrapped together with the error of the last connection attempt.
	ErrNotConnected = errors.New("client: not connected")

	// ErrNotFinished means that the context was done before the reply arrived. The request may or
	// may not have been applied.
	ErrNotFinished = errors.New("client: no reply in time")
)

// An Error is a reply whose code is not OK.
type Error struct {
	Op   wire.Op
	Path string // path as passed by the caller; empty if the request has no path
	Code wire.Code
}

func (e *Error) Error() string {
	if e.Path == "" {
		return fmt.Sprintf("client: %v: %v", e.Op, e.Code)
	}
	return fmt.Sprintf("client: %v %s: %v", e.Op, e.Path, e.Code)
}

// CodeOf converts err to a ZooKeeper result code. It returns [wire.OK] for nil and the server's
// code for an *[Error]. For this package's sentinel errors, it returns the code that Apache's
// client would use. Any other error is a [wire.SystemError].
func CodeOf(err error) wire.Code {
	if err == nil {
		return wire.OK
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	for _, row := range []struct {
		err  error
		code wire.Code
	}{
		{ErrSessionExpired, wire.SessionExpired},
		{ErrAuthFailed, wire.AuthFailed},
		{ErrClosed, wire.SessionExpired},
		{ErrConnectionLost, wire.ConnectionLoss},
		{ErrNotConnected, wire.ConnectionLoss},
		{ErrNotFinished, wire.OperationTimeout},
	} {
		if errors.Is(err, row.err) {
			return row.code
		}
	}
	return wire.SystemError
}
