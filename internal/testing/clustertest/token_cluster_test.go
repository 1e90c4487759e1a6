package clustertest_test

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/internal/testing/clustertest"
)

// A tokenCluster has three servers and three masters with default settings.
type tokenCluster struct {
	*clustertest.Cluster
	masters []*clustertest.Process
	urls    []string // of the masters' APIs
}

// startTokenCluster starts the cluster, and adds the variables to the servers' environment.
func startTokenCluster(t testing.TB, serverEnv ...string) *tokenCluster {
	apis := make(map[string]string)
	withEnv := func(name string) []string {
		if api, isMaster := apis[name]; isMaster {
			return []string{"env", "MW_MASTER_API_LISTEN=" + api}
		}
		return append([]string{"env"}, serverEnv...)
	}
	cfg := clustertest.Config{Dir: t.TempDir(), Members: 3, SessionTimeout: 20 * time.Second, Via: withEnv}
	c := &tokenCluster{Cluster: must(clustertest.Start(cfg))(t)}
	t.Cleanup(func() { c.Close() })
	for _, name := range []string{"m1", "m2", "m3"} {
		held := must(clustertest.HoldAddress())(t)
		t.Cleanup(held.Release)
		apis[name], c.urls = held.String(), append(c.urls, "http://"+held.String())
		c.masters = append(c.masters, must(c.StartMaster(name))(t))
	}
	return c
}

// open creates a token, and returns a client that prefers master n.
func (c *tokenCluster) open(t testing.TB, n int, tokenArgs ...string) *mw.Client {
	cmd := exec.Command(c.Binary(), append([]string{"token", "create"}, tokenArgs...)...)
	cmd.Env = c.Environ()
	token, first := strings.TrimSpace(string(must(cmd.Output())(t))), n%len(c.urls)
	client := must(mw.Open(mw.ClientConfig{URL: strings.Join(slices.Concat(c.urls[first:], c.urls[:first]), ","), Token: token}))(t)
	t.Cleanup(func() { client.Close() })
	return client
}
