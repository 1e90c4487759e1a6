package upgrade_test

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/sso"
	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/zkserver/reference"
)

// A master of the previous release accepts a sign-in that the working tree has stored, and serves the person's tasks.
func TestInteropPreviousReleaseSignIn(t *testing.T) {
	previous := previousBinary(t)
	newAPI, oldAPI := reference.FreeAddr(t), reference.FreeAddr(t)
	c := start(t, clustertest.Config{Binary: current, Via: withEnv(map[string][]string{"new": {"MW_MASTER_API_LISTEN=" + newAPI}})})
	must(c.StartMaster("new"))(t)
	awaitAPI(t, newAPI)
	startWorker(t, c, "w1", 1)
	old := start(t, clustertest.Config{
		Binary: previous, Servers: c.Servers(), Via: withEnv(map[string][]string{"old": {"MW_MASTER_API_LISTEN=" + oldAPI}}),
	})
	must(old.StartMaster("old"))(t)
	awaitAPI(t, oldAPI)

	store := sso.Store{Sessions: coordinator.NewClient(coordinator.Config{Servers: strings.Split(c.Servers(), ",")})}
	defer store.Sessions.Close()
	const unused = "http://127.0.0.1:1/"
	check(t, store.SetSSO(t.Context(), sso.Settings{
		Issuer: unused, ClientID: "mw", ClientSecret: "secret", RedirectURL: unused, Rules: []sso.Rule{{Group: "users", Role: auth.User}},
	}))
	secret := must(store.SignIn(t.Context(), sso.Identity{Issuer: unused, Subject: "ann", Groups: []string{"users"}}))(t)

	file := filepath.Join(t.TempDir(), "token")
	must(tryWithEnv(t, c, []string{"MW_URL=http://" + newAPI, "MW_TOKEN=" + secret}, "submit", "-d", "echo $MW_ATTEMPT_TOKEN >"+file+"; sleep 600"))(t)
	var attempt []byte
	await(t, "the task", func() bool {
		attempt, _ = os.ReadFile(file)
		return strings.HasSuffix(string(attempt), "\n")
	})
	for _, token := range []string{secret, strings.TrimSpace(string(attempt))} {
		request := must(http.NewRequestWithContext(t.Context(), "GET", "http://"+oldAPI+"/v1/whoami", nil))(t)
		request.Header.Set("Authorization", "Bearer "+token)
		response := must(http.DefaultClient.Do(request))(t)
		response.Body.Close()
		if response.StatusCode != http.StatusOK {
			t.Errorf("the token %.4s… gets status %d from the previous release, want 200", token, response.StatusCode)
		}
	}
}
