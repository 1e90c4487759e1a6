package connect

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"

	"github.com/mwqueue/mw/access"
	"github.com/urfave/cli/v2"
)

// refusedLater is a connection whose server rejects the client certificate at the first read.
type refusedLater struct{ net.Conn }

func (refusedLater) Read([]byte) (int, error) { return 0, access.ErrRefused }

// The connect timeout is cut short when all servers have rejected a certificate, but not when only
// some have.
func TestCertificateErrorsFailFast(t *testing.T) {
	c := cli.NewContext(nil, nil, &cli.Context{Context: t.Context()})
	r := handshakeErrorsOf(c, 2)
	down := errors.New("connection refused")
	answers := map[string]error{"a": access.ErrStranger, "b": down}
	dial := r.wrap(func(_ context.Context, _, addr string) (net.Conn, error) {
		if err := answers[addr]; err != nil {
			return nil, err
		}
		return refusedLater{}, nil
	})
	try := func(addr string) {
		if nc, err := dial(t.Context(), "tcp", addr); err == nil {
			if _, err := io.ReadAll(nc); !errors.Is(err, access.ErrRefused) {
				t.Errorf("%s: %v", addr, err)
			}
		}
	}
	for _, addr := range []string{"a", "b", "a", "b"} {
		if try(addr); r.hopeless.Err() != nil {
			t.Fatal("gave up although one server is merely down")
		}
	}
	answers["b"] = nil
	if try("b"); r.hopeless.Err() != nil {
		t.Error("gave up before the caller received the certificate error")
	}
	if try("a"); r.hopeless.Err() == nil {
		t.Error("did not give up after both servers rejected the certificate")
	}
}
