package client

import (
	"context"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/submit"
)

// Secrets implements [ops.Secrets].
func (c *Client) Secrets(ctx context.Context) ([]submit.Secret, error) {
	out, err := call(ctx, c, api.ListSecrets, api.None{})
	return out.Secrets, err
}

// SetSecret implements [ops.Secrets].
func (c *Client) SetSecret(ctx context.Context, name, value string, shared bool) error {
	route := api.SetSecret
	if shared {
		route = api.SetSharedSecret
	}
	return do(ctx, c, route, named(name, api.SecretValue{Value: value}))
}

// RemoveSecret implements [ops.Secrets].
func (c *Client) RemoveSecret(ctx context.Context, name string, shared bool) error {
	route := api.RemoveSecret
	if shared {
		route = api.RemoveSharedSecret
	}
	return do(ctx, c, route, api.Name{Name: name})
}

// EnvironmentKey implements [ops.Secrets].
func (c *Client) EnvironmentKey(ctx context.Context) ([]byte, error) {
	out, err := call(ctx, c, api.GetEnvironmentKey, api.None{})
	return out.PublicKey, err
}

// AllSecrets implements [ops.Secrets].
func (c *Client) AllSecrets(ctx context.Context) ([]submit.Secret, error) {
	out, err := call(ctx, c, api.ListAllSecrets, api.None{})
	return out.Secrets, err
}
