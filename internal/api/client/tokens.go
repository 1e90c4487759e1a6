package client

import (
	"context"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/auth"
)

// WhoAmI describes the client's token.
func (c *Client) WhoAmI(ctx context.Context) (auth.Token, error) {
	return call(ctx, c, api.WhoAmI, api.None{})
}

// CreateToken implements [auth.Tokens].
func (c *Client) CreateToken(ctx context.Context, t auth.Token) (secret string, err error) {
	out, err := call(ctx, c, api.CreateToken, api.Body[auth.Token]{Body: t})
	return out.Token, err
}

// Tokens implements [auth.Tokens].
func (c *Client) Tokens(ctx context.Context) ([]auth.Token, error) {
	out, err := call(ctx, c, api.ListTokens, api.None{})
	return out.Tokens, err
}

// RevokeToken implements [auth.Tokens].
func (c *Client) RevokeToken(ctx context.Context, name string) error {
	return do(ctx, c, api.RevokeToken, api.Name{Name: name})
}

// RevokeWithWork implements [ops.Cluster].
func (c *Client) RevokeWithWork(ctx context.Context, token string) (ops.StoppedWork, error) {
	return stream(ctx, c, api.RevokeWithWork, fixed(api.Name{Name: token}), func(api.None) error { return nil })
}

// CreateSignIn returns another secret of the client's token, for a browser.
func (c *Client) CreateSignIn(ctx context.Context) (secret string, err error) {
	out, err := call(ctx, c, api.CreateSignIn, api.None{})
	return out.Token, err
}

// SignOut revokes the client's secret if it comes from a sign-in.
func (c *Client) SignOut(ctx context.Context) (api.SignedOut, error) {
	return call(ctx, c, api.SignOut, api.None{})
}
