package connect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/urfave/cli/v2"
)

// trustPatience is how long a connected command retries while every TLS handshake fails because of a certificate.
// It leaves time to replace the files during a rotation.
const trustPatience = 30 * time.Second

// A trustScope ends when its command has given up because of a certificate. Signals do not end it.
type trustScope struct {
	lost context.Context
	lose context.CancelCauseFunc
}

type trustScopeKey struct{}

// WhileTrusted runs a command. If the command connects with [QuietConfig] and its handshakes later keep failing,
// WhileTrusted cancels it and returns the certificate error.
func WhileTrusted(ctx context.Context, command func(context.Context) error) error {
	var scope trustScope
	scope.lost, scope.lose = context.WithCancelCause(context.Background())
	ctx, cancel := context.WithCancelCause(context.WithValue(ctx, trustScopeKey{}, scope))
	defer context.AfterFunc(scope.lost, func() { cancel(context.Cause(scope.lost)) })()
	err := command(ctx)
	switch cause := context.Cause(scope.lost); {
	case cause == nil:
		return err
	case errors.Is(err, coordinator.ErrUnknownOutcome):
		return fmt.Errorf("%w: %w", err, cause)
	default:
		return cause
	}
}

// watchTrust makes lasting certificate errors end the command.
func watchTrust(c *cli.Context) {
	scope, hasScope := c.Context.Value(trustScopeKey{}).(trustScope)
	if r, ok := c.Context.Value(handshakeErrorsKey{}).(*handshakeErrors); ok && hasScope {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.onLoss = func(err error) { scope.lose(fmt.Errorf("%w: %w", coordinator.ErrNoServer, err)) }
	}
}

// closeOnTrustLoss also ends the requests that ignore the command's context, such as the wait of "mw submit".
func closeOnTrustLoss(c *cli.Context, client io.Closer) {
	if scope, ok := c.Context.Value(trustScopeKey{}).(trustScope); ok {
		context.AfterFunc(scope.lost, func() { _ = client.Close() })
	}
}
