package abilities

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/mwqueue/mw"
)

// A cluster is a private "mw dev" with a token for each role.
type cluster struct {
	url     string
	servers string
	proxy   *proxy // The libraries' workers connect through it.

	adminToken, userToken, workerToken string
}

var serversInLog = regexp.MustCompile(`MW_SERVERS=(\S+)\s`)

func startCluster(t *testing.T) *cluster {
	data := t.TempDir()
	dev := start(t, []string{"MW_DATA=" + data},
		binary, "dev", "--workers=1", "--listen=127.0.0.1:0", "--api-listen=127.0.0.1:0", "--data="+data)
	var login struct{ URL, Token string }
	await(t, "mw dev", func() bool {
		text, err := os.ReadFile(filepath.Join(data, "dev-login.json"))
		return err == nil && json.Unmarshal(text, &login) == nil && serversInLog.MatchString(dev.output())
	})

	admin := []string{"MW_URL=" + login.URL, "MW_TOKEN=" + login.Token}
	return &cluster{
		url:         login.URL,
		servers:     serversInLog.FindStringSubmatch(dev.output())[1],
		proxy:       startProxy(t, login.URL),
		adminToken:  login.Token,
		userToken:   run(t, admin, binary, "token", "create", "--role=user", "shop"),
		workerToken: run(t, admin, binary, "token", "create", "--role=worker", "handlers"),
	}
}

func (c *cluster) userEnv() []string {
	return []string{"MW_URL=" + c.url, "MW_TOKEN=" + c.userToken}
}

func (c *cluster) workerEnv() []string {
	return []string{"MW_URL=" + c.proxy.server.URL, "MW_TOKEN=" + c.workerToken}
}

func (c *cluster) userClient(t *testing.T) *mw.Client {
	return openClient(t, c.url, c.userToken)
}

func (c *cluster) workerClient(t *testing.T) *mw.Client {
	return openClient(t, c.proxy.server.URL, c.workerToken)
}

func openClient(t *testing.T, url, token string) *mw.Client {
	log := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	client := must(mw.Open(mw.ClientConfig{URL: url, Token: token, Log: log}))
	t.Cleanup(func() { client.Close() })
	return client
}

// background runs a Go worker or relay until the test ends.
func background(t *testing.T, run func(context.Context) error) {
	done := make(chan error)
	go func() { done <- run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
