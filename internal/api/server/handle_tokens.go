package server

import (
	"context"
	"fmt"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/auth"
)

func (s *Server) routeTokens() {
	handle(s, api.WhoAmI, func(c *call, _ context.Context, _ api.None) (auth.Token, error) { return *c.caller, nil })
	handle(s, api.ListTokens, func(c *call, ctx context.Context, _ api.None) (api.Tokens, error) {
		tokens, err := c.tokens.Tokens(ctx)
		return api.Tokens{Tokens: tokens}, err
	})
	handle(s, api.CreateToken, func(c *call, ctx context.Context, in api.Body[auth.Token]) (api.NewToken, error) {
		if err := in.Body.Validate(); err != nil {
			return api.NewToken{}, invalid(err)
		}
		secret, err := c.tokens.CreateToken(ctx, in.Body)
		return api.NewToken{Token: secret}, err
	})
	handle(s, api.CreateSignIn, (*call).createSignIn)
	handle(s, api.SignOut, (*call).signOut)
	handle(s, api.RevokeToken, byName(s.tokens.RevokeToken))
	handleStream(s, api.RevokeWithWork, func(c *call, ctx context.Context, in api.Name, _ func(api.None) error) (ops.StoppedWork, error) {
		if in.Name == c.caller.Name { // The revocation would end this request before it has stopped the work.
			return ops.StoppedWork{}, invalidf("this request uses the token %s; use another administrator's token", in.Name)
		}
		if err := c.catchUp(ctx); err != nil {
			return ops.StoppedWork{}, err
		}
		return c.queue.RevokeWithWork(ctx, in.Name)
	})
}

func (c *call) createSignIn(ctx context.Context, _ api.None) (api.NewToken, error) {
	if c.grant.Attempt != nil { // The sign-in would outlive the attempt.
		return api.NewToken{}, fmt.Errorf("%w: a running task cannot sign in", api.ErrForbidden)
	}
	secret, err := c.tokens.SignIn(ctx, c.grant)
	return api.NewToken{Token: secret}, err
}

func (c *call) signOut(ctx context.Context, _ api.None) (api.SignedOut, error) {
	if !c.grant.IsSignIn() {
		return api.SignedOut{}, nil
	}
	// The revocation cancels this request's context, and so does a browser that closes.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	if err := c.tokens.SignOut(ctx, c.grant); err != nil {
		return api.SignedOut{}, err
	}
	_ = c.verifier.Refresh(ctx) // If this fails, the cached secret still expires within seconds.
	return api.SignedOut{Revoked: true}, nil
}
