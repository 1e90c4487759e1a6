package connect

import (
	"context"
	"errors"
	"flag"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/security/access"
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

func TestLastingCertificateErrorsEndCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		err := WhileTrusted(t.Context(), func(ctx context.Context) error {
			c := commandContext(ctx, "ps", "")
			r := handshakeErrorsOf(c, 1)
			request, client := io.Pipe()
			watchTrust(c)
			closeOnTrustLoss(c, client)
			for _, err := range []error{access.ErrRefused, nil, access.ErrRefused, io.EOF, io.EOF, access.ErrRefused} {
				r.record("a", err)
				if time.Sleep(trustPatience); ctx.Err() != nil {
					t.Fatalf("gave up after the result %v", err)
				}
			}
			r.record("a", access.ErrRefused)
			<-ctx.Done()
			_, err := io.ReadAll(request)
			return err
		})
		if !errors.Is(err, access.ErrRefused) {
			t.Errorf("got %v, want the certificate error", err)
		}
	})
}

// commandContext returns the context of a command that has one boolean flag set.
func commandContext(ctx context.Context, name, setFlag string) *cli.Context {
	flags := flag.NewFlagSet(name, flag.ContinueOnError)
	flags.Bool(setFlag, true, "")
	c := cli.NewContext(nil, flags, &cli.Context{Context: ctx})
	c.Command = &cli.Command{Name: name}
	return c
}

func TestWaitingCommandsOutlastCertificateErrors(t *testing.T) {
	for _, tt := range []struct {
		name, flag string
		want       error
	}{
		{"wait", "", nil}, {"submit", "", nil}, {"logs", "follow", nil}, {"resume", "wait", nil}, {"resume", "fetch", nil},
		{"logs", "", access.ErrRefused}, {"resume", "", access.ErrRefused}, {"submit", "detach", access.ErrRefused},
	} {
		synctest.Test(t, func(t *testing.T) {
			err := WhileTrusted(t.Context(), func(ctx context.Context) error {
				c := commandContext(ctx, tt.name, tt.flag)
				r := handshakeErrorsOf(c, 1)
				watchTrust(c)
				for range 3 {
					r.record("a", access.ErrRefused)
					time.Sleep(time.Hour)
				}
				return ctx.Err()
			})
			if !errors.Is(err, tt.want) {
				t.Errorf("%+v: got %v", tt, err)
			}
		})
	}
}
