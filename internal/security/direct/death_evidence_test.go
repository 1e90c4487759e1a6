package direct

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
)

// An instance is proven dead only if its host closes the connection and then refuses a new
// connection.
func TestEvidence(t *testing.T) {
	refused := os.NewSyscallError("connect", syscall.ECONNREFUSED)
	tests := []struct {
		name     string
		answered bool
		broken   error // why the established connection ended
		next     error // why the next connection failed
		dead     bool
	}{
		{"killed", true, io.EOF, refused, true},
		{"rejected by a firewall", true, syscall.ECONNRESET, refused, false},
		{"never answered", false, nil, refused, false},
		{"connection timed out", true, syscall.ETIMEDOUT, refused, false},
		{"host unreachable", true, io.EOF, syscall.EHOSTUNREACH, false},
		{"commands still alive", true, io.EOF, syscall.ECONNRESET, false},
		{"no answer", true, io.EOF, os.ErrDeadlineExceeded, false},
	}
	for _, tt := range tests {
		var e evidence
		if tt.answered {
			e.answered()
			e.broken(tt.broken)
		}
		if got := e.proves(tt.next); got != tt.dead {
			t.Errorf("%s: dead = %v, want %v", tt.name, got, tt.dead)
		}
	}
}

func TestEvidenceAcrossReconnects(t *testing.T) {
	failed := func(op string, err error) error { return &net.OpError{Op: op, Err: err} }
	refused := failed("dial", syscall.ECONNREFUSED)
	tests := []struct {
		name   string
		broken error   // why the established connection ended; nil if there was none
		failed []error // errors of the following connections
		dead   bool    // expected verdict after the last error
	}{
		{"never answered", nil, []error{refused}, false},
		{"refused", io.EOF, []error{refused}, true},
		{"refused after a reset", failed("read", syscall.ECONNRESET), []error{refused}, false},
		{"only the guard was left", io.EOF, []error{failed("read", os.ErrDeadlineExceeded), io.EOF, refused}, true},
		{"timeout before the refusal", failed("read", syscall.ETIMEDOUT), []error{refused}, false},
		{"dial timeout before the refusal", io.EOF, []error{failed("dial", os.ErrDeadlineExceeded), refused}, false},
		{"unreachable before the refusal", io.EOF, []error{failed("dial", syscall.EHOSTUNREACH), refused}, false},
		{"another error", io.EOF, []error{errors.New("x")}, false},
	}
	for _, tt := range tests {
		var e evidence
		if tt.broken != nil {
			e.answered()
			e.broken(tt.broken)
		}
		dead := false
		for _, err := range tt.failed {
			dead = e.proves(err)
		}
		if dead != tt.dead {
			t.Errorf("%s: dead = %v", tt.name, dead)
		}
	}
}
