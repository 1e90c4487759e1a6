package enroll

import (
	"errors"
	"strings"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/task"
)

func TestRootIsOneOwnerOnEveryServer(t *testing.T) {
	t.Parallel()
	f, ctx := newFixture(t), t.Context()
	verify := func(secret string) (*auth.Grant, error) { return auth.NewVerifier(f.sessions).Verify(ctx, secret) }
	must(f.send(f.token(Server), request("h2", Server)))
	if secret := must(f.Login(ctx, "h2", "")); secret != "" {
		t.Error("a cluster without an account mode has created a login")
	}

	must(0, f.SetAccounts(ctx, inventory.AccountSettings{Mode: inventory.AccountsIsolated}))
	first, second := must(f.Login(ctx, "h1", "")), must(f.Login(ctx, "h2", ""))
	for _, secret := range []string{first, second} {
		if g := must(verify(secret)); g.Owner != inventory.AdminOwner || g.Role != auth.Admin {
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

func TestRootsWorkOutlastsItsServer(t *testing.T) {
	t.Parallel()
	f, ctx := newFixture(t), t.Context()
	verify := func(secret string) (*auth.Grant, error) { return auth.NewVerifier(f.sessions).Verify(ctx, secret) }
	must(0, f.SetAccounts(ctx, inventory.AccountSettings{Mode: inventory.AccountsIsolated}))
	s := must(f.sessions.Session(ctx))
	key := must(new(seal.KeyCache).Ensure(ctx, s))
	must(s.Create(ctx, task.AssignmentsPath("w"), nil, coordinator.Persistent))
	_, assignment, err := s.Get(ctx, must(s.Create(ctx, task.AssignmentPath("w", "task-0000000001"), nil, coordinator.Persistent)))
	must(0, err)

	var attempts []string // one attempt token for each login
	expectRights := func(event string) {
		t.Helper()
		for i, secret := range attempts {
			if g, err := verify(secret); err != nil || g.Owner != inventory.AdminOwner || g.Role != auth.Admin {
				t.Errorf("after %s, the task of login %d has the grant %+v, %v", event, i, g, err)
			}
		}
	}
	for _, isRemoved := range []bool{true, false, true} { // The second server is replaced without a removal.
		must(f.send(f.token(Server), request("h2", Server)))
		login := must(verify(must(f.Login(ctx, "h2", ""))))
		attempts = append(attempts, key.AttemptToken(seal.Attempt{
			Owner: inventory.AdminOwner, Submitter: login.ID, Instance: "w", Assignment: "task-0000000001", Fence: assignment.Czxid,
		}))
		expectRights("a join")
		if isRemoved {
			must(0, f.Remove(ctx, "h2"))
			expectRights("a removal")
		}
	}

	must(auth.Store{Sessions: f.sessions}.RevokeWithWork(ctx, "mw-cluster@h2"))
	if _, err := verify(attempts[2]); !errors.Is(err, auth.ErrUnauthenticated) {
		t.Errorf("a task whose work was stopped: %v", err)
	}
}
