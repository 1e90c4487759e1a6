package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/mwqueue/mw/internal/api"
)

// ErrOldMaster means that the master's release is too old for this client. The request was not sent.
var ErrOldMaster = errors.New("older than mw 1.6.0, which this client needs: upgrade the masters first")

// checkVersion returns an error if the master at a URL is too old. It requests a route that needs no token, and that
// masters have since 1.6.0. A version string would not do, because an embedded master can lack it.
//
// Only a master's own "no such route" is a refusal. If a proxy answers, the check is repeated until a call succeeds.
// The Python and TypeScript packages have the same check.
func (c *Client) checkVersion(ctx context.Context, base string) error {
	if _, isAccepted := c.accepted.Load(base); isAccepted {
		return nil
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, base+api.GetSignIn.Path, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+c.cfg.Token) // A proxy may require it.
	request.Header.Set(api.WrapErrorsHeader, "true")
	reply, err := c.exchange(request)
	if o, isOutage := errors.AsType[*outage](err); isOutage {
		return &outage{o.err, false}
	}
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	body, err := io.ReadAll(io.LimitReader(reply.Body, maxErrorBytes))
	switch p := ownProblem(body); {
	case err != nil:
		return &outage{err, false}
	case p != nil && errors.Is(p, api.ErrNoRoute):
		return fmt.Errorf("the master at %s is %w", base, ErrOldMaster)
	case p == nil && isOutageStatus(reply.StatusCode):
		return &outage{foreignOutage(request, reply), false}
	case reply.StatusCode == http.StatusOK && reply.Header.Get("Content-Type") == api.MediaJSON:
		c.accepted.Store(base, true)
	}
	return nil
}
