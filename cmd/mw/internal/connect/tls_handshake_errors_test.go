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

// refusedLater is a connection that a server ends because of our certificate, once it is asked something.
type refusedLater struct{ net.Conn }

func (refusedLater) Read([]byte) (int, error) { return 0, access.ErrRefused }

// Nobody waits for --connect-timeout when all servers have refused a certificate, and not only some.
func TestWrongCertificateIsSaidAtOnce(t *testing.T) {
	c := cli.NewContext(nil, nil, &cli.Context{Context: t.Context()})
	r := refusalsOf(c, 2)
	down := errors.New("connection refused")
	answers := map[string]error{"a": access.ErrStranger, "b": down}
	dial := r.through(func(_ context.Context, _, addr string) (net.Conn, error) {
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
		if try(addr); r.all.Err() != nil {
			t.Fatal("given up while one server is only down")
		}
	}
	answers["b"] = nil
	if try("b"); r.all.Err() != nil {
		t.Error("given up before anybody has heard why")
	}
	if try("a"); r.all.Err() == nil {
		t.Error("both have refused it, and are tried on")
	}
}
