package enroll

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/store/accounts"
	"github.com/mwqueue/mw/task"
)

// loginPrefix starts the names of the API tokens with which root is logged in on the servers.
const loginPrefix = "mw-cluster@"

func loginName(server string) string {
	if task.CheckOwner(loginPrefix+server) != nil { // Host names can be longer than token names.
		return loginPrefix + hashOf(server)[:16]
	}
	return loginPrefix + server
}

// Login returns the API token for root on a server, so that root is the owner [accounts.Admin] on every server. It returns
// the server's current token, which may be empty, if that token is valid or the cluster does not separate owners.
func (r *Registry) Login(ctx context.Context, server, current string) (string, error) {
	if err := r.revokeFormerLogins(ctx); err != nil {
		return "", err
	}
	mode, err := r.AccountMode(ctx)
	if err != nil || !mode.SeparatesOwners() {
		return current, err
	}
	if current != "" {
		_, err := auth.NewVerifier(r.sessions).Verify(ctx, current)
		if !errors.Is(err, auth.ErrUnauthenticated) {
			return current, err
		}
	}
	tokens, name := auth.Store{Sessions: r.sessions, Log: r.log}, loginName(server)
	if err := tokens.RevokeToken(ctx, name); err != nil && !errors.Is(err, auth.ErrNoToken) {
		return "", err
	}
	// The token takes over the tasks and schedules of an earlier server with this name.
	token := auth.Token{Name: name, Owner: accounts.Admin, Role: auth.Admin, Replaces: name}
	secret, err := tokens.CreateToken(ctx, token)
	if errors.Is(err, auth.ErrNoToken) || errors.Is(err, auth.ErrNotReplaceable) {
		token.Replaces = ""
		return tokens.CreateToken(ctx, token)
	}
	return secret, err
}

// revokeFormerLogins revokes the tokens from [Registry.Login] whose servers have been removed.
func (r *Registry) revokeFormerLogins(ctx context.Context) error {
	store := auth.Store{Sessions: r.sessions, Log: r.log}
	tokens, err := store.Tokens(ctx) // before the servers, because a server is listed before it has a token
	if err != nil {
		return err
	}
	v, err := r.load(ctx)
	if err != nil {
		return err
	}
	for _, token := range tokens {
		isHolder := func(m Member) bool { return loginName(m.Name) == token.Name }
		if !strings.HasPrefix(token.Name, loginPrefix) || slices.ContainsFunc(v.Members, isHolder) {
			continue
		}
		if err := store.RevokeToken(ctx, token.Name); err != nil && !errors.Is(err, auth.ErrNoToken) {
			return err
		}
	}
	return nil
}
