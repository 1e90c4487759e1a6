package coordinator

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/go-zookeeper/zk"
)

// These errors end a session. Its ephemeral znodes and watches are gone, or soon will be. The
// caller must open a new session.
var (
	// ErrSessionLost means that the service expired the session, or may have expired it because the
	// lease ran out without a reply.
	ErrSessionLost = errors.New("coordinator: session lost")

	// ErrClosed means that Close was called.
	ErrClosed = errors.New("coordinator: closed")
)

// These errors mean that one operation definitely failed and changed nothing. The session remains
// usable.
var (
	ErrNoNode                  = errors.New("coordinator: no such znode")
	ErrNodeExists              = errors.New("coordinator: znode exists")
	ErrBadVersion              = errors.New("coordinator: version mismatch")
	ErrNotEmpty                = errors.New("coordinator: znode has children")
	ErrNoAuth                  = errors.New("coordinator: not permitted")
	ErrNoChildrenForEphemerals = errors.New("coordinator: ephemeral znodes have no children")
	ErrRefused                 = errors.New("coordinator: refused by the server")

	// The client detects these two errors before it sends the request.
	ErrInvalidPath = errors.New("coordinator: invalid path")
	ErrTooLarge    = errors.New("coordinator: too large")
)

// IsOutdated reports whether a write failed because it conflicts with the current state of the
// znodes. The caller can read the znodes again and retry.
func IsOutdated(err error) bool {
	return errors.Is(err, ErrNoNode) || errors.Is(err, ErrNodeExists) || errors.Is(err, ErrBadVersion) || errors.Is(err, ErrNotEmpty)
}

// ErrNoServer means that no server could be reached. The operation was not executed.
var ErrNoServer = errors.New("coordinator: no server")

// ErrTryLater means that the service temporarily rejects the operation, because its disk is full,
// it is shedding load, or it has too many watches. The operation was not executed and can be
// retried; see [Session.Insist].
var ErrTryLater = errors.New("coordinator: not now, try again later")

// ErrUnknownOutcome means that a write was sent but its reply was lost. The write may have been
// executed, or may still be executed. To find out, call Sync and then read. If the session has
// ended, the error also wraps ErrSessionLost or ErrClosed.
var ErrUnknownOutcome = errors.New("coordinator: outcome unknown")

// ErrTermEnded means that the master was deposed or resigned, or that its session ended. The master
// must stop writing.
var ErrTermEnded = errors.New("coordinator: term ended")

// ErrLockLost means that the lock was lost, because the holder's znode was deleted or
// the session ended.
var ErrLockLost = errors.New("coordinator: lock lost")

// ErrLockHeld means that another contender holds the lock and the request had NoWait set.
var ErrLockHeld = errors.New("coordinator: lock held by another")

// ErrEvicted means that another client deleted the member's znode from the group.
var ErrEvicted = errors.New("coordinator: membership deleted")

// An errorClass describes what a client library error implies about the request.
type errorClass uint8

const (
	definite       errorClass = iota // the server replied, or the request was invalid and not sent
	notExecuted                      // the request was not sent
	retryLater                       // temporarily rejected; a retry may succeed
	outcomeUnknown                   // the request was sent, but the reply was lost
	// malformed means that the reply is inconclusive. A write then has an unknown outcome, and a
	// read fails without a retry.
	malformed
	sessionEnded // not executed, because the session has expired or moved
)

// final reports whether a read that ended with this class must not be retried.
func (c errorClass) final() bool { return c == definite || c == malformed }

// translations maps client library errors and protocol codes to this package's errors. Errors that
// are not listed, such as network errors, leave the outcome unknown.
var translations = []struct {
	from  error
	code  int32 // 0 if servers never send this error
	class errorClass
	to    error
}{
	{zk.ErrNoNode, -101, definite, ErrNoNode},
	{zk.ErrNodeExists, -110, definite, ErrNodeExists},
	{zk.ErrBadVersion, -103, definite, ErrBadVersion},
	{zk.ErrNotEmpty, -111, definite, ErrNotEmpty},
	{zk.ErrNoAuth, -102, definite, ErrNoAuth},
	{zk.ErrAuthFailed, -115, definite, ErrNoAuth},
	{zk.ErrNoChildrenForEphemerals, -108, definite, ErrNoChildrenForEphemerals},
	{zk.ErrInvalidPath, 0, definite, ErrInvalidPath},
	{zk.ErrBadArguments, -8, definite, ErrRefused},
	{zk.ErrInvalidACL, -114, definite, ErrRefused},
	{zk.ErrInvalidFlags, 0, definite, ErrRefused},
	{zk.ErrReconfigDisabled, -123, definite, ErrRefused},

	{zk.ErrNoServer, 0, notExecuted, ErrNoServer},

	{zk.ErrSessionExpired, -112, sessionEnded, ErrSessionLost},
	{zk.ErrSessionMoved, -118, sessionEnded, ErrSessionLost},

	{zk.ErrConnectionClosed, 0, outcomeUnknown, ErrUnknownOutcome},
	{zk.ErrClosing, -116, outcomeUnknown, ErrUnknownOutcome},
	{zk.ErrAPIError, -100, malformed, ErrUnknownOutcome}, // can occur after the request was executed
	{zk.ErrShortBuffer, 0, malformed, ErrUnknownOutcome}, // occurs before sending or while decoding the reply
}

// codeError returns the error that the client library uses for a protocol code, or nil for success.
func codeError(code int32) error {
	if code == 0 {
		return nil
	}
	for _, t := range translations {
		if t.code == code {
			return t.from
		}
	}
	return fmt.Errorf("%s%d", unknownCodePrefix, code)
}

// errMalformed means that a reply could not be decoded.
var errMalformed = fmt.Errorf("%w: malformed reply", ErrUnknownOutcome)

// unknownCodePrefix starts the client library's error text for unrecognized protocol codes.
const unknownCodePrefix = "unknown error: "

// translate classifies a client library error and converts it to this package's error.
func translate(err error) (errorClass, error) {
	if err == nil {
		return definite, nil
	}
	for _, t := range translations {
		if errors.Is(err, t.from) {
			if t.class == definite {
				return t.class, t.to
			}
			return t.class, fmt.Errorf("%w: %w", t.to, err)
		}
	}
	if code, ok := parseUnknownCode(err); ok {
		switch {
		case code == codeThrottled, code == codeOperationTimeout:
			return retryLater, fmt.Errorf("%w: code %d", ErrTryLater, code)
		case isAmbiguous(code):
			return malformed, fmt.Errorf("%w: code %d", ErrUnknownOutcome, code)
		}
		return definite, fmt.Errorf("%w: code %d", ErrRefused, code)
	}
	return outcomeUnknown, fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
}

// parseUnknownCode extracts the protocol code from a client library error such as "unknown error:
// -6".
func parseUnknownCode(err error) (int, bool) {
	digits, ok := strings.CutPrefix(err.Error(), unknownCodePrefix)
	if !ok {
		return 0, false
	}
	code, err := strconv.Atoi(digits)
	return code, err == nil
}

// isAmbiguous reports whether a protocol code leaves the outcome unknown. That is true for the
// codes "system error", "runtime inconsistency", "data inconsistency", "connection loss" and
// "request timeout". Other codes, such as "unimplemented" or "quota exceeded", are definite
// rejections.
func isAmbiguous(code int) bool {
	switch code {
	case -1, codeInconsistency, -3, -4, -122:
		return true
	}
	return false
}

// These codes mean that the request was not executed and can be retried.
const (
	// codeThrottled is how Apache ZooKeeper sheds load (3.6 and later).
	codeThrottled = -127

	// codeOperationTimeout is what mw's server returns for writes while its disk is full. Apache
	// ZooKeeper servers never send this code; only the Apache client uses it, for a missing reply.
	codeOperationTimeout = -7
)

// codeInconsistency is the code that a failed multi reports for each operation after the one that
// failed.
const codeInconsistency = -2
