package client

import (
	"context"
	"encoding/json"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/data/blobstore"
)

// StoreHealth implements [ops.Blobs].
func (c *Client) StoreHealth(ctx context.Context) (blobstore.StoreHealth, error) {
	return call(ctx, c, api.GetStoreHealth, api.None{})
}

// Diagnose runs the checks of "mw doctor" on the master; see [api.Diagnose].
func (c *Client) Diagnose(ctx context.Context) (json.RawMessage, error) {
	return call(ctx, c, api.Diagnose, api.None{})
}

// Authority returns the cluster's current CA certificates; see [api.GetAuthority].
func (c *Client) Authority(ctx context.Context) (string, error) {
	out, err := call(ctx, c, api.GetAuthority, api.None{})
	return out.CA, err
}
