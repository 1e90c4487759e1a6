package host

import (
	"context"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/submit"
)

// EnsureStore moves the blob store that the host's master has created to the location. Any other store stays.
func (h *Host) EnsureStore(ctx context.Context, location blobstore.Location) error {
	cfg, err := h.Coordinator()
	if err != nil {
		return err
	}
	queue, err := ops.Open(submit.Config{Coordinator: cfg})
	if err != nil {
		return err
	}
	defer queue.Close()
	info, err := queue.BlobStore(ctx)
	isUnchosen := info.URL == "" || info.URL == h.Path("blobs")
	if err == nil && isUnchosen && info.Location != location {
		_, err = queue.ConfigureStore(ctx, blobstore.Change{Location: &location})
	}
	if err != nil {
		return fmt.Errorf("create the blob store: %w", err)
	}
	return nil
}

// CreateLogin creates the token "admin" and stores it in [LoginFile]. It replaces a token of that name,
// whose secret an interrupted call has lost. Everyone who can become root uses this login, so
// its owner is "admin" too, and not a person.
func (h *Host) CreateLogin(ctx context.Context) error {
	cfg, err := h.Coordinator()
	if err != nil {
		return err
	}
	sessions := coordinator.NewClient(cfg)
	defer sessions.Close()
	tokens, admin := auth.Store{Sessions: sessions}, auth.Token{Name: inventory.AdminOwner, Role: auth.Admin}
	if err := tokens.RevokeToken(ctx, admin.Name); err != nil && !errors.Is(err, auth.ErrNoToken) {
		return err
	}
	secret, err := tokens.CreateToken(ctx, admin)
	if err != nil {
		return err
	}
	g, err := h.Grant()
	if err != nil {
		return err
	}
	return h.saveLogin(g, secret)
}
