package connect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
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

// waitsIndefinitely reports whether a command can run for as long as tasks do. Such a command outlasts every outage,
// because a script would mistake its exit for the end of the work.
func waitsIndefinitely(c *cli.Context) bool {
	if c.Command.Name == "resume" {
		return c.Bool("wait") || c.String("fetch") != ""
	}
	waiting := []string{"submit", "each", "wait", "top", "lock", "drain", "sbatch", "srun", "salloc"}
	return slices.Contains(waiting, c.Command.Name) && !c.Bool("detach") || c.Bool("follow") || c.Bool("wait-if-full")
}

// watchTrust makes lasting certificate errors end the command. A waiting command prints a warning instead.
func watchTrust(c *cli.Context) {
	scope, hasScope := c.Context.Value(trustScopeKey{}).(trustScope)
	if r, ok := c.Context.Value(handshakeErrorsKey{}).(*handshakeErrors); ok && hasScope {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.onLoss = func(err error) { scope.lose(fmt.Errorf("%w: %w", coordinator.ErrNoServer, err)) }
		if waitsIndefinitely(c) {
			var once sync.Once
			r.onLoss = func(err error) {
				once.Do(func() { console.Notef("warning: retrying until the certificate is replaced: %v", err) })
			}
		}
	}
}

// closeOnTrustLoss also ends the requests that ignore the command's context, such as the wait of "mw submit".
func closeOnTrustLoss(c *cli.Context, client io.Closer) {
	if scope, ok := c.Context.Value(trustScopeKey{}).(trustScope); ok {
		context.AfterFunc(scope.lost, func() { _ = client.Close() })
	}
}
