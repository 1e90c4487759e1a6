package server

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/sso"
	"github.com/mwqueue/mw/internal/sys/metrics"
	"github.com/mwqueue/mw/task"
)

// An ssoFixture has single sign-on. Each sign-in starts on another server than the one on which it ends.
type ssoFixture struct {
	rotation
	provider *mockProvider
	starter  *fixture
	settings sso.Settings
}

func newSSOFixture(t *testing.T) ssoFixture {
	f := ssoFixture{rotation: newRotation(t), provider: newMockProvider(t)}
	f.starter = new(*f.fixture)
	_, f.starter.url, _ = f.serve(Config{})
	f.settings = sso.Settings{Issuer: f.provider.URL, ClientID: clientID, ClientSecret: clientSecret, RedirectURL: redirectURL}
	for _, rule := range []string{
		"group=admins role=admin", "group=shop role=user owner=shop queue=default", "group=users role=user", "domain=example.com role=viewer for=alice",
	} {
		f.settings.Rules = append(f.settings.Rules, must(sso.ParseRule(rule)))
	}
	must(0, f.client("admin").SetSSO(t.Context(), f.settings))
	return f
}

// person returns the claims of a person with a verified address outside the domain of the rules.
func person(name string, groups ...string) object {
	return object{"sub": "id-" + name, "email": name + "@example.org", "email_verified": true, "groups": append([]string{}, groups...)}
}

func (f ssoFixture) begin(claims object) *exchange {
	f.t.Helper()
	var started api.SignInFlow
	must(0, json.Unmarshal([]byte(f.starter.expect(200, "code_challenge_method=S256", "", "POST /v1/sign-in/start", `{"return":"#/tasks"}`).text), &started))
	x := f.provider.authorize(started.URL, claims)
	x.flow = started.Flow
	return x
}

func (f ssoFixture) finish(x *exchange, status int, part string) (token string) {
	f.t.Helper()
	var out api.SignedIn
	r := f.expect(status, part, "", "POST /v1/sign-in/finish", string(must(json.Marshal(api.SignInResponse{Flow: x.flow, Query: x.query.Encode()}))))
	if must(0, json.Unmarshal([]byte(r.text), &out)); strings.Contains(r.text, canary) || status != 200 && out.Token != "" {
		f.t.Errorf("the response reveals a secret: %s", r.text)
	}
	return out.Token
}

// signIn stores a person's new secret under a name, and returns its description.
func (f ssoFixture) signIn(name string, claims object) auth.Token {
	f.t.Helper()
	f.tokens[name] = f.finish(f.begin(claims), 200, `"return":"#/tasks"`)
	return must(f.client(name).WhoAmI(f.t.Context()))
}

func (f ssoFixture) people() []auth.Token {
	return slices.DeleteFunc(must(f.client("admin").Tokens(f.t.Context())), func(t auth.Token) bool { return t.Person == auth.Person{} })
}

// lastWrites identifies the last changes of the znodes that a sign-in writes.
func (f ssoFixture) lastWrites() string {
	ctx := f.t.Context()
	s := must(f.server.sessions.Session(ctx))
	text := f.send("admin", "GET /v1/audit", "").text
	for _, path := range []string{sso.Path, task.TokensPath} {
		_, stat, err := s.Get(ctx, path)
		text += fmt.Sprint(must(stat, err))
	}
	return text
}

// The numbers are the steps of OpenID Connect Core 3.1.3.7. Steps 12 and 13 apply only to a client that requests acr
// or max_age.
func TestSignInRefusesInvalidResponses(t *testing.T) {
	f := newSSOFixture(t)
	claim := func(name string, value any) func(*exchange) { return func(x *exchange) { x.claims[name] = value } }
	without := func(name string) func(*exchange) { return func(x *exchange) { delete(x.claims, name) } }
	in := func(d time.Duration) int64 { return time.Now().Add(d).Unix() }
	flowPart := func(i int, text string) func(*exchange) {
		return func(x *exchange) {
			parts := strings.SplitN(x.flow, ".", 3)
			parts[i] = text
			x.flow = strings.Join(parts, ".")
		}
	}
	other := f.begin(person("other", "admins"))
	before := f.lastWrites()
	tests := []struct {
		name   string
		change func(*exchange)
		want   string
	}{
		{"no state", func(x *exchange) { x.query.Del("state") }, "state belongs to another sign-in"},
		{"another browser's response", func(x *exchange) { x.query = other.query }, "state belongs to another sign-in"},
		{"no flow", func(x *exchange) { x.flow = "" }, "has not started the sign-in"},
		{"old flow", flowPart(1, fmt.Sprint(in(-time.Hour))), "has taken too long"},
		{"changed return address", flowPart(2, "#/workers"), "state belongs to another sign-in"},
		{"return address outside the UI", flowPart(2, "https://example.org/"), "is not a view of the web UI"},
		{"another flow's code", func(x *exchange) { x.query.Set("code", other.query.Get("code")) }, "rejected the code"},
		{"no code", func(x *exchange) { x.query.Del("code") }, "has no code"},
		{"error response", func(x *exchange) { x.query.Set("error", "access_denied") }, "access_denied"},
		{"another issuer in the response", func(x *exchange) { x.query.Set("iss", "https://example.org") }, "names the issuer"},
		{"no issuer in the response", func(x *exchange) { x.query.Del("iss") }, "names the issuer"},
		{"no ID token", func(x *exchange) { x.response["id_token"] = nil }, "lacks an ID token"},
		{"another token type", func(x *exchange) { x.response["token_type"] = "mac" }, "or a bearer token"},
		{"1: encrypted", func(x *exchange) { x.response["id_token"] = "e30.e30.e30.e30.e30" }, "malformed jwt"},
		{"2: another issuer", claim("iss", f.provider.URL+"/"), "issued by a different provider"},
		{"2: no issuer", without("iss"), "issued by a different provider"},
		{"3: another audience", claim("aud", "other"), "expected audience"},
		{"3: no audience", without("aud"), "expected audience"},
		{"3: untrusted audience", func(x *exchange) { x.claims["aud"], x.claims["azp"] = []string{clientID, "other"}, clientID }, "audiences other than"},
		{"4: several audiences without azp", claim("aud", []string{clientID, "other"}), "audiences other than"},
		{"5: another party", claim("azp", "other"), "issued to the party"},
		{"6: another key", func(x *exchange) { x.key = newKey() }, "failed to verify signature"},
		{"7: no signature", func(x *exchange) { x.algorithm = "none" }, "unexpected signature algorithm"},
		{"8: signed with the client secret", func(x *exchange) { x.algorithm = "HS256" }, "unexpected signature algorithm"},
		{"9: expired", claim("exp", in(-time.Minute)), "token is expired"},
		{"9: no expiry", without("exp"), "token is expired"},
		{"10: issued long ago", claim("iat", in(-time.Hour)), "not issued during this sign-in"},
		{"10: issued in the future", claim("iat", in(time.Hour)), "not issued during this sign-in"},
		{"10: no time of issue", without("iat"), "not issued during this sign-in"},
		{"11: another nonce", claim("nonce", other.claims["nonce"]), "nonce belongs to another sign-in"},
		{"11: no nonce", without("nonce"), "nonce belongs to another sign-in"},
		{"not valid yet", claim("nbf", in(time.Hour)), "not before"},
		{"no subject", without("sub"), "no valid subject"},
		{"another access token", claim("at_hash", "AAAAAAAAAAAAAAAAAAAAAA"), "another access token"},
		{"another subject's UserInfo", func(x *exchange) { x.claims["groups"], x.userInfo = nil, person("other", "admins") }, "another subject"},
		{"malformed groups", claim("groups", 7), "malformed claim"},
		{"too many groups", func(x *exchange) {
			x.claims["groups"], x.claims["_claim_names"], x.claims["_claim_sources"] = nil, object{"groups": "a"}, object{"a": object{}}
		}, "omitted your groups"},
		{"no rule", claim("groups", "sales"), "the email address ann@example.org and the groups sales"},
		{"unverified address", func(x *exchange) {
			x.claims["groups"], x.claims["email"], x.claims["email_verified"] = nil, "ann@example.com", false
		}, "the unverified email address ann@example.com"},
		{"UserInfo verifies another address", func(x *exchange) {
			x.claims["groups"], x.claims["email"], x.claims["email_verified"], x.userInfo = nil, "ann@example.com", nil, person("ann")
		}, "no rule matches"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			f := f
			f.fixture = new(*f.fixture)
			f.t = t
			x := f.begin(person("ann", "admins"))
			f.provider.change(func() { tt.change(x) })
			f.finish(x, 403, tt.want)
		})
	}
	for _, address := range []string{"", "https://example.org/", "//example.org/", "/other/", "../", "?a=b", "javascript:0", "#token=a", " #/"} {
		f.expect(403, "is not a view of the web UI", "", "POST /v1/sign-in/start", `{"return":"`+address+`"}`)
	}
	if after := f.lastWrites(); after != before {
		t.Errorf("the refused sign-ins have written to ZooKeeper:\n%s\nwant\n%s", after, before)
	}

	x := f.begin(person("ann", "admins"))
	f.finish(x, 200, "mwt_")
	f.finish(x, 403, "rejected the code")
	f.tokens["ID token"] = x.idToken()
	f.wantAccess(401, "unknown", "ID token")
	if got := f.server.signIns.succeeded.Load(); got != 1 || f.server.signIns.refused.Load() < int64(len(tests)) {
		t.Errorf("%d sign-ins succeeded and %d were refused", got, f.server.signIns.refused.Load())
	}
}

func TestSignInGrantsTheFirstMatchingRule(t *testing.T) {
	f := newSSOFixture(t)
	if got := f.signIn("root", person("root", "users", "admins")); got.Role != auth.Admin || time.Until(got.Expires).Round(time.Hour) != 12*time.Hour {
		t.Errorf("the administrator has the token %+v", got)
	}
	if got := f.signIn("sam", person("sam", "shop")).Rights(); got != "role user, owner shop, queues=default" {
		t.Errorf("sam has %s", got)
	}
	x := f.begin(object{"sub": "v"}) // All other claims come from UserInfo.
	f.provider.change(func() { x.userInfo = object{"sub": "v", "email": "Vic@EXAMPLE.com", "email_verified": "true"} })
	f.tokens["vic"] = f.finish(x, 200, "")
	f.wantAccess(200, `"role":"viewer","scope":{"owners":["alice"]}`, "vic")

	// The provider's alice is not the existing owner, and two people with one address stay apart.
	private := "GET /v1/tasks/" + f.run("alice", `{"run":"true"}`).Short() + "/output"
	first, twin := f.signIn("first", person("alice", "users")), person("alice", "users")
	twin["sub"] = "twin"
	if second := f.signIn("second", twin); !regexp.MustCompile(`^alice@sso-\w{12}$`).MatchString(first.Owner) || first.Owner == second.Owner {
		t.Errorf("the owners are %s and %s", first.Owner, second.Owner)
	}
	f.expect(403, "", "first", private, "")

	// A new address changes nothing, even after a revocation.
	renamed := person("alice", "users")
	renamed["email"] = "smith@example.org"
	for range 2 {
		if got := f.signIn("renamed", renamed); got.Owner != first.Owner || got.Person.Email != "smith@example.org" {
			t.Errorf("after a change of the address, the token is %+v", got)
		}
		f.revoke(first.Name)
		f.wantAccess(401, "revoked", "first", "renamed")
	}
	f.expect(200, `"action":"sso grant","target":"`+first.Name+`"`, "admin", "GET /v1/audit", "")
	f.expect(200, `"action":"sign-in","target":"`+first.Name+`","detail":"smith@example.org"`, "admin", "GET /v1/audit", "")
	f.expect(400, "only a sign-in", "admin", "POST /v1/tokens", `{"name":"a","role":"user","person":{"issuer":"a","subject":"b"}}`)
}

func TestConcurrentSignInsKeepEachOther(t *testing.T) {
	f := newSSOFixture(t)
	secrets := make([]string, 8)
	var wg sync.WaitGroup
	for i := range secrets {
		x := f.begin(person("ann", "users"))
		wg.Go(func() { secrets[i] = f.finish(x, 200, "") })
	}
	wg.Wait()
	for _, f.tokens["ann"] = range secrets {
		f.starter.expect(200, "ann@sso-", "ann", "GET /v1/whoami", "")
	}
	if people := f.people(); len(people) != 1 {
		t.Errorf("the tokens of one person are %+v", people)
	}
}

func TestChangedGroupAppliesAtTheNextSignIn(t *testing.T) {
	f := newSSOFixture(t)
	name := f.signIn("admin 1", person("ann", "admins")).Name
	f.start("job", "admin 1", `{"handler":"remote"}`, false)
	f.expect(403, "a task cannot set up single sign-on", "job", "PUT /v1/sso", "{}")

	f.signIn("user", person("ann", "users"))
	f.wantAccess(401, "revoked", "admin 1")
	f.wantAccess(200, `"role":"user"`, "user", "job")

	f.finish(f.begin(person("ann")), 403, "no rule matches")
	must(0, f.server.verifier.Refresh(t.Context()))
	f.wantAccess(401, "revoked", "user")
	f.wantAccess(200, `"role":"user"`, "job")

	f.signIn("shop", person("ann", "shop"))
	f.wantAccess(200, `"name":"`+name+`","owner":"shop"`, "shop")
}

func TestWorkKeepsItsRightsWhenItsPersonChangesOwner(t *testing.T) {
	f := newSSOFixture(t)
	name := f.signIn("shop", person("ann", "shop")).Name
	f.start("job", "shop", remoteCall, false)

	f.signIn("admin 1", person("ann", "admins"))
	f.wantAccess(401, "revoked", "shop")
	f.wantAccess(200, `"owner":"shop"`, "job")
	f.wantAccess(200, `"role":"user"`, "job")
	f.expect(403, "", "job", "POST /v1/tasks", `{"handler":"remote","queue":"other"}`)

	// A revocation also applies to the earlier owner's work, and a later sign-in does not undo it.
	f.revoke(name)
	f.wantAccess(401, "revoked", "job")
	f.signIn("admin 2", person("ann", "admins"))
	f.wantAccess(401, "--replaces "+name+" --owner shop", "job")

	must(f.client("admin").CreateToken(t.Context(), auth.Token{Name: "new", Role: auth.User, Owner: "shop", Replaces: name}))
	f.wantAccess(200, `"name":"new","owner":"shop"`, "job")
	f.expect(403, "", "job", "POST /v1/tasks", `{"handler":"remote","queue":"other"}`)
}

func TestWorkOfAFormerAdministratorIsAUser(t *testing.T) {
	f := newSSOFixture(t)
	owner := f.signIn("admin 1", person("ann", "admins")).Owner
	f.start("job", "admin 1", remoteCall, false)
	f.wantAccess(200, `"role":"admin"`, "job")
	f.signIn("shop", person("ann", "shop"))
	f.wantAccess(200, `"owner":"`+owner+`"`, "job")
	f.wantAccess(200, `"role":"user"`, "job")
}

func TestReplacingAPersonIncludesEarlierTokens(t *testing.T) {
	f := newSSOFixture(t)
	name := f.signIn("lost", person("ann", "users")).Name
	f.start("job", "lost", remoteCall, false)
	f.revoke(name)
	f.signIn("again", person("ann", "users"))
	f.wantAccess(401, "--replaces "+name, "job")

	must(f.client("admin").CreateToken(t.Context(), auth.Token{Name: "new", Role: auth.User, Replaces: name}))
	f.wantAccess(200, `"name":"new"`, "job")
}

// A scoped worker confines an attempt token, which must never add a right.
func TestDemotedPersonsTasksAreOnlyViewers(t *testing.T) {
	f := newSSOFixture(t)
	owner := f.signIn("user", person("ann", "users")).Owner
	f.start("job", "user", remoteCall, false)
	scoped := auth.Token{Name: "scoped", Role: auth.Worker, Scope: auth.Scope{Owners: []string{owner}, Handlers: []string{"scoped"}}}
	f.tokens["worker"] = must(f.client("admin").CreateToken(t.Context(), scoped))
	f.worker, f.held = f.register(`{"name":"scoped","slots":1,"handlers":["scoped"],"ttl":"1h"}`), new([]string)
	f.start("confined job", "user", `{"handler":"scoped"}`, false)
	f.wantAccess(200, `"role":"user"`, "job", "confined job")

	output := "GET /v1/tasks/" + f.run("alice", `{"run":"true"}`).Short() + "/output"
	f.signIn("viewer", object{"sub": "id-ann", "email": "ann@example.com", "email_verified": true})
	f.expect(200, "", "viewer", output, "")
	for _, job := range []string{"job", "confined job"} {
		f.expect(403, "a running task has the role viewer", job, "POST /v1/tasks", `{"handler":"scoped"}`)
		f.expect(403, "", job, output, "")
	}
}

func TestLongStoppingAPersonsWorkIncludesEarlierTokens(t *testing.T) {
	f := newSSOFixture(t)
	const later, schedule = `{"handler":"remote","in":"1h"}`, `{"cron":"@yearly","task":{"handler":"remote"}}`
	name := f.signIn("revoked", person("ann", "users")).Name
	f.start("job", "revoked", remoteCall, false)
	f.revoke(name)
	f.signIn("own", person("ann", "users"))
	f.submit("own", later)
	f.expect(200, "", "own", "PUT /v1/schedules/a", schedule)
	f.signIn("shop", person("ann", "shop"))
	f.submit("shop", later)
	f.signIn("colleague", person("sam", "shop"))
	kept := f.submit("colleague", later)
	must(f.server.tokens.RevokeWithWork(t.Context(), name))
	f.wantAccess(401, "together with its work", "job")

	f.expect(204, "", "worker", "DELETE /v1/remote-workers/"+f.worker.instance, "") // Nothing delays the cancellation.
	if got := must(f.client("admin").RevokeWithWork(t.Context(), name)); got != (ops.StoppedWork{Schedules: 1, Tasks: 3}) {
		t.Errorf("stopped %+v", got)
	}
	f.expect(200, `"state":"waiting"`, "colleague", "GET /v1/tasks/"+kept.Short(), "")
}

// expireSignIns makes all of a person's secrets expire at the given time. The verifier reads a secret only once, so the
// token is absent for a moment.
func (f ssoFixture) expireSignIns(name string, at time.Time) {
	ctx, path := f.t.Context(), task.TokensPath+"/"+name
	s := must(f.server.sessions.Session(ctx))
	data, _, err := s.Get(ctx, path)
	data = regexp.MustCompile(`("expires"|"signed_in_until"):"[^"]+`).ReplaceAll(must(data, err), []byte(`$1:"`+at.Format(time.RFC3339Nano)))
	must(0, s.Delete(ctx, path, coordinator.AnyVersion))
	must(0, f.server.verifier.Refresh(ctx))
	must(s.Create(ctx, path, data, coordinator.Persistent))
}

func TestWorkOutlastsASignIn(t *testing.T) {
	f := newSSOFixture(t)
	name := f.signIn("ann", person("ann", "users")).Name
	f.start("job", "ann", `{"handler":"remote"}`, false)
	f.expect(200, "", "ann", "PUT /v1/schedules/nightly", `{"cron":"@every 24h","task":{"handler":"remote"}}`)
	f.expireSignIns(name, time.Now())
	f.wantAccess(401, "sign in again", "ann")
	f.start("child", "job", `{"handler":"remote"}`, false)
	f.send("admin", "POST /v1/schedules/nightly/run", "")
	var fetched api.Fetched
	fetch := must(json.Marshal(api.Fetch{Held: *f.held, Max: 1, Wait: api.Duration(50 * time.Second)}))
	must(0, json.Unmarshal([]byte(f.send("worker", f.worker.route("fetch"), string(fetch)).text), &fetched))
	f.tokens["scheduled"] = fetched.Jobs[0].Token
	f.wantAccess(200, name, "job", "child", "scheduled")

	f.signIn("again", person("ann", "users"))
	f.wantAccess(200, name, "again", "job")
	must(f.server.tokens.RevokeWithWork(t.Context(), name))
	must(0, f.server.verifier.Refresh(t.Context()))
	f.wantAccess(401, "revoked", "again")
	f.wantAccess(401, "together with its work", "job", "child", "scheduled")
}

func TestExpiredSignInEndsItsRequestsAndTickets(t *testing.T) {
	f := newSSOFixture(t)
	name := f.signIn("ann", person("ann", "users")).Name
	output := "/v1/tasks/" + f.run("ann", `{"run":"true"}`).Short() + "/output"
	var ticket api.Ticket
	must(0, json.Unmarshal([]byte(f.expect(200, "", "ann", "POST /v1/download-tickets", `{"url":"`+output+`"}`).text), &ticket))
	f.expect(200, "", "", "GET "+output+"?ticket="+ticket.Ticket, "")

	var grant *auth.Grant
	for lifetime := 200 * time.Millisecond; grant == nil; lifetime *= 2 { // A request must begin before the secret expires.
		f.expireSignIns(name, time.Now().Add(lifetime))
		var err error
		if grant, err = f.server.verifier.Verify(t.Context(), f.tokens["ann"]); err != nil && lifetime > time.Minute {
			t.Fatal(err)
		}
	}
	ended := make(chan error, 1)
	defer grant.OnRevoke(func(err error) { ended <- err })()
	for deadline := time.Now().Add(time.Minute); len(ended) == 0; {
		if must(0, f.server.verifier.Refresh(t.Context())); time.Now().After(deadline) {
			t.Fatal("an open request has outlived its sign-in")
		}
	}
	f.wantAccess(401, "sign in again", "ann")
	f.expect(401, "sign in again", "", "GET "+output+"?ticket="+ticket.Ticket, "")
}

func TestRepeatedSignInsReplaceTheOldestSecret(t *testing.T) {
	f := newSSOFixture(t)
	for i := range 21 {
		f.signIn(fmt.Sprint(i), person("ann", "users"))
	}
	f.wantAccess(401, "unknown", "0")
	f.wantAccess(200, "", "1", "20")
	page := httptest.NewRecorder()
	metrics.Handler(func(_ context.Context, p *metrics.Page) { f.server.WriteMetrics(p) }).ServeHTTP(page, httptest.NewRequest("GET", "/", nil))
	if text := page.Body.String(); strings.Contains(text, "@sso-") || !strings.Contains(text, `{outcome="succeeded"} 21`) {
		t.Errorf("the metrics must count the sign-ins, and list no person for the alert MwTokenExpires:\n%s", text)
	}
}

func TestAnotherIssuersSubjectIsAnotherPerson(t *testing.T) {
	f := newSSOFixture(t)
	first := f.signIn("first", person("ann", "users"))
	f.provider = newMockProvider(t)
	f.settings.Issuer = f.provider.URL
	must(0, f.client("admin").SetSSO(t.Context(), f.settings))
	if second := f.signIn("second", person("ann", "users")); second.Owner == first.Owner {
		t.Errorf("both people are the owner %s", first.Owner)
	}
}

func TestRemovedPersonReturnsAsANewOwner(t *testing.T) {
	f := newSSOFixture(t)
	owner := f.signIn("ann", person("ann", "users")).Owner
	output := "GET /v1/tasks/" + f.run("ann", `{"run":"true"}`).Short() + "/output"
	must(f.client("admin").RemoveOwner(t.Context(), owner))
	f.wantAccess(401, "revoked", "ann")
	f.signIn("again", person("ann", "users"))
	f.expect(403, "", "again", output, "")
}

// Each sign-in resolves a rule's for= to the current owner with that name.
func TestSignInViewsTheOwnerOfItsTime(t *testing.T) {
	f := newSSOFixture(t)
	vic := object{"sub": "vic", "email": "vic@example.com", "email_verified": true}
	f.signIn("before", vic)
	must(f.client("admin").RemoveOwner(t.Context(), "alice"))
	f.tokens["alice"] = must(f.client("admin").CreateToken(t.Context(), auth.Token{Name: "alice", Role: auth.User}))
	output := "GET /v1/tasks/" + f.run("alice", `{"run":"true"}`).Short() + "/output"
	f.signIn("after", vic)
	f.starter.expect(200, "", "after", output, "") // That server has not cached the earlier secret.
	f.starter.expect(403, "", "before", output, "")
}

func TestProviderIsNeededOnlyToSignIn(t *testing.T) {
	f := newSSOFixture(t)
	const start, view = "POST /v1/sign-in/start", `{"return":"#/"}`
	f.signIn("ann", person("ann", "users"))
	f.provider.change(func() { f.provider.key = newKey() })
	f.signIn("rotated", person("ann", "users"))

	x := f.begin(object{"sub": "a"})
	f.provider.change(func() { x.userInfo = nil })
	f.finish(x, 502, "read the person's claims")
	wrong := f.settings
	wrong.ClientSecret += "2"
	must(0, f.client("admin").SetSSO(t.Context(), wrong))
	f.finish(f.begin(person("ann", "users")), 502, "check the client ID and secret")
	clearCache := func() {
		wrong.ClientSecret += "2"
		must(0, f.client("admin").SetSSO(t.Context(), wrong))
	}
	f.provider.change(func() { f.provider.metadata["authorization_endpoint"] = "javascript:0" })
	clearCache()
	f.expect(502, "is not a URL", "", start, view)
	f.provider.change(func() { f.provider.metadata["issuer"] = "https://example.org" })
	clearCache()
	f.expect(502, "did not match the issuer", "", start, view)

	f.provider.Close()
	clearCache()
	f.expect(502, "provider_unavailable", "", start, view)
	f.expect(200, "people cannot sign in", "admin", "GET /v1/cluster/diagnosis", "")
	f.expect(200, redirectURL, "", "GET /v1/sign-in", "")
	f.wantAccess(200, "", "ann", "rotated", "alice")

	must(0, f.client("admin").DisableSSO(t.Context()))
	f.expect(403, "single sign-on is off", "", start, view)
	f.wantAccess(200, "", "ann")
}

func TestClientSecretStaysOnTheMasters(t *testing.T) {
	f := newSSOFixture(t)
	admin, before := f.client("admin"), f.lastWrites()
	shown := must(admin.SSO(t.Context()))
	if must(0, admin.SetSSO(t.Context(), shown)); f.lastWrites() != before {
		t.Error("unchanged settings were written again")
	}
	f.signIn("ann", person("ann", "users"))
	if text := f.send("admin", "GET /v1/sso", "").text + f.lastWrites(); strings.Contains(text, canary) {
		t.Errorf("the client secret is in %s", text)
	}
	shown.Issuer += "/other"
	f.expect(400, "needs its client secret", "admin", "PUT /v1/sso", string(must(json.Marshal(shown))))
	if access := task.AccessOf(sso.Path); task.RoleWorker.Permits(access.Read) || task.RoleWorker.Permits(access.Write) {
		t.Errorf("%s has the permissions %+v", sso.Path, access)
	}

	link := f.expect(200, "", "", "POST /v1/sign-in/start", `{"return":"#/"}`, "X-Forwarded-Host", "example.org", "Forwarded", "host=example.org").text
	if !strings.Contains(link, "redirect_uri="+url.QueryEscape(redirectURL)) || strings.Contains(link, canary) {
		t.Errorf("the sign-in starts with %s", link)
	}
}

func TestAnonymousRequestsShareOneDiscovery(t *testing.T) {
	f := newSSOFixture(t)
	var wg sync.WaitGroup
	for range 100 {
		wg.Go(func() {
			x := f.begin(person("stranger"))
			x.query.Set("code", "invented")
			f.finish(x, 403, "rejected the code")
		})
	}
	f.signIn("ann", person("ann", "users"))
	wg.Wait()
	f.signIn("ann", person("ann", "users"))
	f.provider.change(func() {
		if n := f.provider.requests; n["/.well-known/openid-configuration"] != 2 || n["/keys"] != 1 {
			t.Errorf("the provider has received %v, want one discovery per master and one request for the keys", n)
		}
	})
}

func TestSignOutEndsOneOfAPersonsSignIns(t *testing.T) {
	f := newSSOFixture(t)
	f.signIn("laptop", person("ann", "users"))
	f.signIn("phone", person("ann", "users"))
	f.signInWith("browser", "laptop")
	f.start("job", "laptop", remoteCall, false)
	f.signOut("laptop")
	f.wantAccess(200, "", "phone", "job")
	f.wantAccess(401, "revoked", "browser")
	f.signOut("phone")
	f.wantAccess(200, "", "job")
	if until := f.people()[0].Person.SignedInUntil; until.After(time.Now()) {
		t.Errorf("the person is listed as signed in until %v", until)
	}
}
