package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops/znodes"
	"github.com/mwqueue/mw/internal/security/auth"
)

// signInWith stores a new sign-in of a token under a name.
func (r rotation) signInWith(name, token string) {
	r.tokens[name] = must(r.client(token).CreateSignIn(r.t.Context()))
}

func (r rotation) signOut(name string) {
	r.t.Helper()
	r.expect(200, `"revoked":true`, name, "POST /v1/sign-out", "")
	r.wantAccess(401, "revoked", name)
}

func TestSignOutRevokesOnlyItsSignIn(t *testing.T) {
	r := newRotation(t)
	other := new(*r.fixture)
	_, other.url, _ = r.serve(Config{})
	r.create(auth.Token{Name: "app", Scope: auth.Scope{Handlers: []string{"remote"}}, Expires: time.Now().Add(time.Hour)})
	r.signInWith("laptop", "app")
	r.signInWith("phone", "app")
	app, laptop := must(r.client("app").WhoAmI(t.Context())), must(other.client("laptop").WhoAmI(t.Context()))
	if laptop.Rights() != app.Rights() || !laptop.SignedInUntil.Equal(app.Expires) || !app.SignedInUntil.IsZero() {
		t.Errorf("the token %+v has the sign-in %+v", app, laptop)
	}
	r.start("job", "laptop", remoteCall, false)
	r.expect(403, "cannot sign in", "job", "POST /v1/sign-ins", "")

	r.signOut("laptop")
	r.await("the other master to reject the secret", func() bool { return other.send("laptop", "GET /v1/whoami", "").StatusCode == 401 })
	for _, name := range []string{"app", "job"} {
		r.expect(200, `"revoked":false`, name, "POST /v1/sign-out", "")
	}
	r.wantAccess(200, "", "app", "phone", "job")
	r.revoke("app")
	r.wantAccess(401, "revoked", "phone")
}

func TestSignInEndsWithTheSignInThatCreatedIt(t *testing.T) {
	r := newRotation(t)
	r.create(auth.Token{Name: "app"})
	r.signInWith("oldest", "app")
	r.signInWith("heir", "oldest")
	r.signInWith("parent", "app")
	r.signInWith("child", "parent")
	r.signInWith("grandchild", "child")
	r.signOut("parent")
	r.wantAccess(401, "revoked", "child", "grandchild")
	r.wantAccess(200, "", "app", "oldest", "heir")

	// A flood cannot displace its own ancestors, which would put it beyond their sign-out.
	for range 21 {
		r.signInWith("flood", "heir")
	}
	r.wantAccess(200, "", "oldest", "heir", "flood")
	r.tokens["last"] = r.tokens["heir"]
	for range 18 {
		r.signInWith("last", "last")
	}
	r.expect(401, "chain of 20", "last", "POST /v1/sign-ins", "")

	r.signInWith("newest", "app") // It displaces the oldest sign-in.
	r.wantAccess(200, "", "newest")
	r.wantAccess(401, "revoked", "oldest", "heir", "last")
}

// A sign-in that has read a token before its revocation must fail, although another token has taken the name.
func TestRevocationAbortsSignInsInProgress(t *testing.T) {
	r := newRotation(t)
	r.create(auth.Token{Name: "app"})
	r.signInWith("browser", "app")
	s := must(r.server.sessions.Session(t.Context()))
	data, before, err := s.Get(t.Context(), auth.SignInGuardPath)
	must(0, err)
	r.revoke("app")
	if _, err := s.Set(t.Context(), auth.SignInGuardPath, data, before.Version); !errors.Is(err, coordinator.ErrBadVersion) {
		t.Errorf("the write of an earlier sign-in: got %v, want a conflict", err)
	}
}

func TestDirectSignInsShareOneToken(t *testing.T) {
	r := newRotation(t)
	signIn := func() string { return must(r.server.tokens.SignInAs(t.Context(), auth.UIToken("ann"))) }
	r.create(auth.Token{Name: "ui-ann"})
	r.tokens["first"] = signIn()
	r.wantAccess(200, `"role":"admin"`, "first")
	r.wantAccess(401, "revoked", "ui-ann")
	r.start("job", "first", remoteCall, false)
	r.signOut("first")
	r.wantAccess(200, `"owner":"ann"`, "job")

	r.tokens["oldest"] = signIn()
	secrets := make([]string, 20)
	for some := range slices.Chunk(secrets, 4) {
		var wg sync.WaitGroup
		for i := range some {
			wg.Go(func() { some[i] = signIn() })
		}
		wg.Wait()
	}
	for _, r.tokens["next"] = range secrets {
		r.wantAccess(200, `"name":"ui-ann"`, "next", "job")
	}
	r.wantAccess(401, "revoked", "oldest")
}

// A sign-in replaces the token's znode, whose creation time selects the owner that a viewer lists.
func TestSignInDoesNotLetAViewerReadALaterOwner(t *testing.T) {
	r := newRotation(t)
	r.addViewer("support", "carol", "shop")
	must(0, r.server.tokens.RecordRemoval(t.Context(), "shop"))
	r.create(auth.Token{Name: "returned"})
	id := r.run("returned", `{"handler":"echo"}`)
	r.signInWith("browser", "support")
	_, r.url, _ = r.serve(Config{}) // Its cache is empty.
	for _, name := range []string{"support", "browser"} {
		r.expect(403, "", name, "GET /v1/tasks/"+id.Short()+"/result", "")
	}
}

func TestZnodeBrowserMasksSecrets(t *testing.T) {
	f := newSSOFixture(t)
	f.expect(204, "", "alice", "PUT /v1/secrets/a", `{"value":"`+canary+` private"}`)
	f.expect(204, "", "admin", "PUT /v1/shared-secrets/a", `{"value":"`+canary+` shared"}`)
	f.send("admin", "PUT /v1/webhooks/hosts/localhost:1", "")
	f.run("alice", `{"run":"echo visible","env":{"A":"\"},","B":"`+canary+`"},"webhook":"http://localhost:1/`+canary+`"}`)
	s := must(f.server.sessions.Session(t.Context()))
	for _, path := range []string{"/tasks-of-another-application", "/mw-cluster", "/mw-cluster/" + canary} {
		must(s.Create(t.Context(), path, []byte(canary), coordinator.Persistent))
	}
	must(s.Create(t.Context(), "/tasks/compressed", []byte("\x1f\x8b"+canary), coordinator.Persistent))
	var all strings.Builder
	var walk func(path string)
	walk = func(path string) {
		var z znodes.Znode
		must(0, json.Unmarshal([]byte(f.send("admin", "GET /v1/znodes?path="+path, "").text), &z))
		fmt.Fprintln(&all, path, z.Masked, z.Text)
		for _, name := range z.Children {
			walk(strings.TrimSuffix(path, "/") + "/" + name)
		}
	}
	walk("/")
	walk("/tasks/../secrets/a")
	for _, want := range []string{"echo visible", "/seal-key true \n", "/tokens/alice true \n", "/sso true \n", `"secret":"***"`,
		`"env":{"A":"***","B":"***"}`, `"webhook":"***"`, "/tasks/compressed true \n"} {
		if !strings.Contains(all.String(), want) {
			t.Errorf("the znodes lack %q:\n%s", want, &all)
		}
	}
	for line := range strings.Lines(strings.ReplaceAll(all.String(), `"secret":"***"`, "")) {
		if contains(line, canary) || strings.Contains(line, "whsec_") || strings.Contains(line, `"secret"`) {
			t.Errorf("a secret is visible in %s", line)
		}
	}
}
