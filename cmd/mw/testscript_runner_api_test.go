package main

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api/server"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/rogpeppe/go-internal/testscript"
)

// apiVariable makes the client commands of a script use the HTTP API. The token's owner is
// MW_USER.
const apiVariable = "TEST_OVER_API"

var allOverAPI = flag.Bool("api.all", false, "make TestLongScriptOverAPI also run the scripts in testdata/long")

// directScripts lists the prefixes of the scripts that do not run over the API, each with the reason.
var directScripts = map[string]string{
	"access": administers, "backup": administers, "certificate_expiry": administers, "doctor": administers, "ensemble": administers,
	"restore": administers, "server": administers, "status_servers": administers, "tls": administers, "bench_ensemble": administers,
	"chroot": connects, "lock": connects, "no_server": connects, "zk": connects,
	"owners":      "it tests claimed owners and tasks without an owner, which only direct clients have",
	"cron_owners": "it tests the claimed owners of direct clients",
	"help":        noQueue, "install": noQueue, "pid1": noQueue, "startup_allocations": noQueue, "usage": noQueue,
	"api": usesAPI, "remote_worker": usesAPI, "secrets": usesAPI, "store_health": usesAPI,
}

const (
	administers = "it administers servers"
	connects    = "it tests the direct connection to the servers"
	noQueue     = "it connects to no queue"
	usesAPI     = "it uses the API itself"
)

// TestLongScriptOverAPI runs the scripts of [TestScript] again, with client commands that use HTTP. With
// -api.all, it also runs those of [TestLongScript].
func TestLongScriptOverAPI(t *testing.T) {
	p := scripts("")
	all, _ := filepath.Glob("testdata/script/*.txt") // The patterns are valid.
	if *allOverAPI {
		long, _ := filepath.Glob("testdata/long/*.txt")
		all = append(all, long...)
	}
	p.Files = slices.DeleteFunc(all, func(file string) bool {
		for prefix, reason := range directScripts {
			if strings.HasPrefix(filepath.Base(file), prefix) {
				t.Logf("%s is excluded: %s", file, reason)
				return true
			}
		}
		return false
	})
	setUp, condition := p.Setup, p.Condition
	p.Condition = func(name string) (bool, error) {
		holds, err := condition(name)
		return holds || name == "api", err
	}
	p.Setup = func(env *testscript.Env) error {
		err := setUp(env)
		env.Setenv(apiVariable, "1")
		env.Setenv("MW_USER", "tester")
		return err
	}
	testscript.Run(t, p)
}

// mwOverAPI runs mw. For a client command, it first starts an API server in the same process and
// points MW_URL to it. Scripts thus work unchanged, including those that run without a master.
func mwOverAPI() {
	direct := strings.Fields("access bench completion dev doctor guard help lock master report server version worker zk")
	if servers := os.Getenv("MW_SERVERS"); servers != "" && len(os.Args) > 1 && !slices.Contains(direct, os.Args[1]) {
		if err := startAPI(servers); err != nil {
			fmt.Fprintln(os.Stderr, "start the API:", err)
			os.Exit(99)
		}
	}
	main()
}

func startAPI(servers string) (err error) {
	cfg := server.Config{Coordinator: coordinator.Config{SessionTimeout: coordinator.LongTimeout}}
	if cfg.Coordinator.Servers, cfg.Coordinator.Chroot, err = coordinator.ParseServers(servers); err != nil {
		return err
	}
	sessions := coordinator.NewClient(cfg.Coordinator)
	defer sessions.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	secret, err := auth.Store{Sessions: sessions}.CreateToken(ctx, auth.Token{Name: rand.Text(), Owner: os.Getenv("MW_USER"), Role: auth.Admin})
	if err != nil {
		return err
	}
	session, err := sessions.Session(ctx)
	if err == nil { // The script's owners become verified owners, and share its workers.
		err = inventory.WriteAccounts(ctx, session, inventory.AccountSettings{Mode: inventory.AccountsShared})
	}
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	s, err := server.New(cfg)
	if err != nil {
		return err
	}
	// Server.Run would announce the address to tasks. They would use it after this process has exited, when the
	// port may belong to another script's cluster.
	go http.Serve(listener, s)
	os.Setenv("MW_TOKEN", secret)
	return os.Setenv("MW_URL", "http://"+listener.Addr().String())
}
