package server

import (
	"context"

	"github.com/mwqueue/mw/internal/api"
)

func (s *Server) routeSecrets() {
	handle(s, api.ListSecrets, func(c *call, ctx context.Context, _ api.None) (api.Secrets, error) {
		secrets, err := c.queue.Secrets(ctx)
		return api.Secrets{Secrets: secrets}, err
	})
	handle(s, api.ListAllSecrets, func(c *call, ctx context.Context, _ api.None) (api.Secrets, error) {
		secrets, err := c.queue.AllSecrets(ctx)
		return api.Secrets{Secrets: secrets}, err
	})
	handle(s, api.GetEnvironmentKey, func(c *call, ctx context.Context, _ api.None) (api.EnvironmentKey, error) {
		key, err := c.queue.EnvironmentKey(ctx)
		return api.EnvironmentKey{PublicKey: key}, err
	})
	handle(s, api.SetSecret, func(c *call, ctx context.Context, in api.Named[api.SecretValue]) (api.None, error) {
		return acknowledge(c.queue.SetSecret(ctx, in.Name, in.Body.Value, false))
	})
	handle(s, api.RemoveSecret, func(c *call, ctx context.Context, in api.Name) (api.None, error) {
		return acknowledge(c.queue.RemoveSecret(ctx, in.Name, false))
	})
	handle(s, api.SetSharedSecret, func(c *call, ctx context.Context, in api.Named[api.SecretValue]) (api.None, error) {
		return acknowledge(c.queue.SetSecret(ctx, in.Name, in.Body.Value, true))
	})
	handle(s, api.RemoveSharedSecret, func(c *call, ctx context.Context, in api.Name) (api.None, error) {
		return acknowledge(c.queue.RemoveSecret(ctx, in.Name, true))
	})
}
