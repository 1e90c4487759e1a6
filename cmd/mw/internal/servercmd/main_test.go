package servercmd

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testenv"
)

// TestMain disables DNS, so that made-up host names never resolve. Names in /etc/hosts still do.
func TestMain(m *testing.M) {
	testenv.Reset()
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("DNS is disabled in tests")
	}}
	m.Run()
}
