package enroll

import (
	"errors"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/store/accounts"
	"github.com/mwqueue/mw/task"
)

func TestRootIsOneOwnerOnEveryServer(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	verify := func(secret string) (*auth.Grant, error) { return auth.NewVerifier(f.sessions).Verify(ctx, secret) }
	must(f.send(f.token(Server), request("h2", Server)))
	if secret := must(f.Login(ctx, "h2", "")); secret != "" {
		t.Error("a cluster without an account mode has created a login")
	}

	must(0, f.SetAccounts(ctx, accounts.Settings{Mode: accounts.Isolated}))
	first, second := must(f.Login(ctx, "h1", "")), must(f.Login(ctx, "h2", ""))
	for _, secret := range []string{first, second} {
		if g := must(verify(secret)); g.Owner != accounts.Admin || g.Role != auth.Admin {
			t.Errorf("the login is %+v", g.Token)
		}
	}
	if must(f.Login(ctx, "h2", second)) != second {
		t.Error("a valid login was replaced")
	}

	// After a restore, the cluster may not know the server's token.
	renewed := must(f.Login(ctx, "h2", "mwt_unknown"))
	if g := must(verify(renewed)); g.Replaces != "mw-cluster@h2" {
		t.Errorf("the new login replaces %q", g.Replaces)
	}
	must(0, f.Remove(ctx, "h2"))
	for _, secret := range []string{second, renewed} {
		if _, err := verify(secret); !errors.Is(err, auth.ErrUnauthenticated) {
			t.Errorf("a login of the removed server: %v", err)
		}
	}
	must(verify(first))
	must(0, task.CheckOwner(loginName(strings.Repeat("long.", 20)+"test")))
}
