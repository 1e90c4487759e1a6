package coordinator

import (
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"

	"github.com/go-zookeeper/zk"
	"github.com/mwqueue/mw/coordinator/internal/zkconn"
)

func TestTranslate(t *testing.T) {
	code := func(n int) error { return fmt.Errorf("unknown error: %v", zk.ErrCode(n)) } // the client library's format
	tests := []struct {
		in   error
		kind errorClass
		want error
	}{
		{nil, definite, nil},
		{zk.ErrNoNode, definite, ErrNoNode},
		{fmt.Errorf("wrapped: %w", zk.ErrBadVersion), definite, ErrBadVersion},
		{code(-6), definite, ErrRefused},      // unimplemented
		{code(-125), definite, ErrRefused},    // quota exceeded
		{code(-127), retryLater, ErrTryLater}, // throttled
		{code(-7), retryLater, ErrTryLater},   // the disk is full
		{zk.ErrNoServer, notExecuted, ErrNoServer},
		{zk.ErrSessionExpired, sessionEnded, ErrSessionLost},
		{zk.ErrSessionMoved, sessionEnded, ErrSessionLost},
		{zk.ErrConnectionClosed, outcomeUnknown, ErrUnknownOutcome},
		{zk.ErrClosing, outcomeUnknown, ErrUnknownOutcome},
		{&net.OpError{Op: "write", Err: syscall.EPIPE}, outcomeUnknown, ErrUnknownOutcome},
		{errors.New("whatever"), outcomeUnknown, ErrUnknownOutcome},
		{zk.ErrAPIError, malformed, ErrUnknownOutcome},
		{zk.ErrShortBuffer, malformed, ErrUnknownOutcome},
		{code(-4), malformed, ErrUnknownOutcome}, // connection loss, in a reply
	}
	for _, tt := range tests {
		t.Run(fmt.Sprint(tt.in), func(t *testing.T) {
			kind, err := translate(tt.in)
			if kind != tt.kind || !errors.Is(err, tt.want) {
				t.Errorf("translate = %d, %v, want %d, %v", kind, err, tt.kind, tt.want)
			}
			if kind != definite && !errors.Is(err, tt.in) && kind != malformed && kind != retryLater {
				t.Errorf("translate = %v, which does not wrap its input", err)
			}
		})
	}
}

func TestFailedOp(t *testing.T) {
	const none, version, after = -101, -103, codeInconsistency
	tests := []struct {
		name  string
		codes []int32
		want  int
	}{
		{"none", []int32{0, 0}, -1},
		{"first", []int32{none, after}, 0},
		{"second", []int32{0, version, after}, 1},
		{"earlier operations are marked too", []int32{after, version, after}, 1},
		{"only an inconsistency", []int32{0, after}, 1},
		{"no answers", nil, -1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var answers []zkconn.Result
			for _, code := range tt.codes {
				answers = append(answers, zkconn.Result{Code: code})
			}
			if got := failedOp(answers); got != tt.want {
				t.Errorf("failedOp = %d, want %d", got, tt.want)
			}
		})
	}
}

// A protocol code yields the same error whether or not the request went through the client library.
func TestCodeErrorMatchesLibrary(t *testing.T) {
	for code, want := range map[int32]error{0: nil, -101: zk.ErrNoNode, -112: zk.ErrSessionExpired, -8: zk.ErrBadArguments} {
		if got := codeError(code); got != want {
			t.Errorf("code %d is %v, want %v", code, got, want)
		}
	}
	if code, ok := parseUnknownCode(codeError(codeThrottled)); !ok || code != codeThrottled {
		t.Errorf("parseUnknownCode = %d, %v", code, ok)
	}
}
