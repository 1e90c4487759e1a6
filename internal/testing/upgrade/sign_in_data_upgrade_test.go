package upgrade_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"github.com/mwqueue/mw/zkserver/client"
)

func TestLongSignInsAreKept(t *testing.T) {
	forEachRecording(t, withRecording("sign-in", releases[7:]), testSignIns)
}

// testSignIns opens a queue with the settings of single sign-on. The person ann has signed in twice, and owns a held
// task. The person vic is a viewer of the owner alice.
func testSignIns(t *testing.T, r recorded) {
	if recording() {
		recordSignIns(t, r)
	}
	q := r.openOwnedQueue(t, "sign-in")
	q.renewSignIns(startProvider(t))
	q.startMaster("master")
	startWorker(t, q.Cluster, "worker", 2)
	secrets := r.lines(t, "sign-in-secrets.txt")
	ann, vic := asUser(t, q.Cluster, q.addr, secrets[0]), asUser(t, q.Cluster, q.addr, secrets[2])

	// The task's child needs the rights of the person's token.
	ann("release", "key=held")
	ann("wait", "--timeout", "50s", "key=held")
	for i, secret := range []string{secrets[0], secrets[1], q.signIn("ann", "developers"), secrets[0]} {
		if got := asUser(t, q.Cluster, q.addr, secret)("logs", "key=held"); got != "child\n" {
			t.Errorf("output of ann's task with secret %d: got %q, want child", i, got)
		}
	}
	if _, err := tryWithEnv(t, q.Cluster, tokenEnv(q.addr, secrets[0]), "submit", "--queue", "other", "true"); exitCode(err) != 77 {
		t.Errorf("submit outside the rule's scope: got %v, want exit code 77", err)
	}

	shared := taskID(q.alice, "shared")
	for i, viewer := range []func(...string) string{vic, asUser(t, q.Cluster, q.addr, q.signIn("newcomer"))} {
		if got := viewer("logs", shared); got != "shared\n" {
			t.Errorf("output of alice's task for viewer %d: got %q, want shared", i, got)
		}
	}
	if _, err := tryWithEnv(t, q.Cluster, tokenEnv(q.addr, secrets[2]), "logs", taskID(ann, "held")); exitCode(err) != 77 {
		t.Errorf("output of ann's task for a viewer of alice: got %v, want exit code 77", err)
	}
}

// renewSignIns replaces the recorded provider's address, and the times at which the sign-ins expire.
func (q *ownedQueue) renewSignIns(issuer string) {
	zk := must(client.Dial(q.t.Context(), client.Config{Servers: []string{q.Servers()}}))(q.t)
	defer zk.Close()
	paths := []string{"/sso"}
	tokens, _, err := zk.Children(q.t.Context(), "/tokens", false)
	check(q.t, err)
	for _, name := range tokens {
		if strings.Contains(name, "@sso-") {
			paths = append(paths, "/tokens/"+name)
		}
	}
	expiry := time.Now().UTC().Add(time.Hour).Format(time.RFC3339)
	for _, path := range paths {
		data, _, err := zk.Get(q.t.Context(), path, false)
		check(q.t, err)
		data = regexp.MustCompile(`"issuer":"[^"]+"`).ReplaceAll(data, []byte(`"issuer":"`+issuer+`"`))
		data = regexp.MustCompile(`"(expires|signed_in_until)":"[^"]+"`).ReplaceAll(data, []byte(`"$1":"`+expiry+`"`))
		must(zk.Set(q.t.Context(), path, data, -1))(q.t)
	}
}

func recordSignIns(t *testing.T, r recorded) {
	q := r.newOwnedQueue(t, "true")
	worker := startWorker(t, q.Cluster, "worker", 2)
	q.admin("sso", "set", "--issuer", startProvider(t), "--client-id", "mw", "--client-secret-file", writeSecret(t, clientSecret),
		"--redirect-url", "https://example.com/mw/",
		"--rule", "group=developers role=user queue=default", "--rule", "domain=example.com role=viewer for=alice")
	secrets := []string{q.signIn("ann", "developers"), q.signIn("ann", "developers"), q.signIn("vic")}
	r.write(t, "sign-in-secrets.txt", strings.Join(secrets, "\n")+"\n")
	asUser(t, q.Cluster, q.addr, secrets[0])("submit", "--detach", "--hold", "--key", "held", "mw submit echo child")
	q.alice("submit", "--key", "shared", "echo shared")
	stop(t, worker)
	q.save(r, "sign-in")
}

const clientSecret = "client-secret"

// startProvider starts an OpenID Connect provider on loopback, and returns its URL. An authorization code is a JSON
// object with the claims of the ID token.
func startProvider(t *testing.T) (issuer string) {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	metadata := &oidctest.Server{
		PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "key", Algorithm: oidc.ES256}},
		Algorithms: []string{oidc.ES256},
	}
	routes := http.NewServeMux()
	routes.Handle("/", metadata)
	routes.HandleFunc("POST /token", func(w http.ResponseWriter, r *http.Request) {
		if id, secret, _ := r.BasicAuth(); id != "mw" || secret != clientSecret {
			http.Error(w, "unknown client", http.StatusUnauthorized)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		idToken := oidctest.SignIDToken(key, "key", oidc.ES256, r.FormValue("code"))
		_ = json.NewEncoder(w).Encode(map[string]string{"access_token": "unused", "token_type": "Bearer", "id_token": idToken})
	})
	server := httptest.NewServer(routes)
	t.Cleanup(server.Close)
	metadata.SetIssuer(server.URL)
	return server.URL
}

// signIn acts as the browser of a person at example.com, and returns the new secret.
func (q *ownedQueue) signIn(name string, groups ...string) (secret string) {
	post := func(route string, request map[string]string) (reply map[string]string) {
		body := bytes.NewReader(must(json.Marshal(request))(q.t))
		response := must(http.Post("http://"+q.addr+"/v1/sign-in/"+route, "application/json", body))(q.t)
		defer response.Body.Close()
		if err := json.NewDecoder(response.Body).Decode(&reply); err != nil || response.StatusCode != http.StatusOK {
			q.t.Fatalf("%s the sign-in of %s: %s: %v", route, name, response.Status, reply)
		}
		return reply
	}
	started := post("start", map[string]string{"return": "#/tasks"})
	link := must(url.Parse(started["url"]))(q.t)
	claims := must(json.Marshal(map[string]any{
		"iss": "http://" + link.Host, "aud": "mw", "nonce": link.Query().Get("nonce"),
		"iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix(),
		"sub": "id-" + name, "email": name + "@example.com", "email_verified": true, "groups": append([]string{}, groups...),
	}))(q.t)
	query := url.Values{"code": {string(claims)}, "state": {link.Query().Get("state")}}
	return post("finish", map[string]string{"flow": started["flow"], "query": query.Encode()})["token"]
}
