package enroll

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/task"
)

// These prefixes have the same length, so a server's name fits after both or after neither.
const (
	// loginPrefix starts the names of the API tokens with which root is logged in on the servers.
	loginPrefix = "mw-cluster@"

	// successorPrefix starts the names of the tokens that replace the logins of removed servers.
	successorPrefix = "mw-removed@"
)

func loginName(server string) string {
	if task.CheckOwner(loginPrefix+server) != nil { // Host names can be longer than token names.
		return loginPrefix + hashOf(server)[:16]
	}
	return loginPrefix + server
}

// Login returns the API token for root on a server, so that root is the owner [inventory.AdminOwner] on every server. It returns
// the server's current token, which may be empty, if that token is valid or the cluster does not separate owners.
func (r *Registry) Login(ctx context.Context, server, current string) (string, error) {
	if _, err := r.revokeFormerLogins(ctx); err != nil {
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
	if err := revokeIfExists(ctx, tokens, name); err != nil {
		return "", err
	}
	// The token takes over the tasks and schedules of an earlier server with this name.
	token := auth.Token{Name: name, Owner: inventory.AdminOwner, Role: auth.Admin, Replaces: name}
	secret, err := tokens.CreateToken(ctx, token)
	if errors.Is(err, auth.ErrNoToken) || errors.Is(err, auth.ErrNotReplaceable) {
		token.Replaces = ""
		return tokens.CreateToken(ctx, token)
	}
	return secret, err
}

// revokeFormerLogins revokes the tokens from [Registry.Login] whose servers have been removed. Their tasks and
// schedules keep their rights. It returns the names of the revoked tokens.
func (r *Registry) revokeFormerLogins(ctx context.Context) (revoked []string, _ error) {
	store := auth.Store{Sessions: r.sessions, Log: r.log}
	tokens, err := store.Tokens(ctx) // before the servers, because a server is listed before it has a token
	if err != nil {
		return nil, err
	}
	v, err := r.load(ctx)
	if err != nil {
		return nil, err
	}
	for _, token := range tokens {
		isHolder := func(m Member) bool { return loginName(m.Name) == token.Name }
		isLogin := strings.HasPrefix(token.Name, loginPrefix) && token.Owner == inventory.AdminOwner && token.Role == auth.Admin
		if !isLogin || slices.ContainsFunc(v.Members, isHolder) {
			continue
		}
		if err := retireLogin(ctx, store, token.Name); err != nil {
			return nil, err
		}
		revoked = append(revoked, token.Name)
	}
	return revoked, nil
}

// retireLogin replaces a login with a token whose secret is discarded. The login is revoked last, so its tasks never
// lack a valid token, and an interrupted call can be repeated.
func retireLogin(ctx context.Context, store auth.Store, login string) error {
	successor := auth.Token{Name: successorPrefix + strings.TrimPrefix(login, loginPrefix), Role: auth.Admin, Replaces: login}
	// An earlier server with this name may have left a successor. The login has taken over that server's work.
	if err := revokeIfExists(ctx, store, successor.Name); err != nil {
		return err
	}
	if _, err := store.CreateToken(ctx, successor); err != nil && !errors.Is(err, auth.ErrTokenExists) {
		return err
	}
	return revokeIfExists(ctx, store, login)
}

func revokeIfExists(ctx context.Context, store auth.Store, name string) error {
	if err := store.RevokeToken(ctx, name); !errors.Is(err, auth.ErrNoToken) {
		return err
	}
	return nil
}
