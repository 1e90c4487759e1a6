package host

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/rs/zerolog"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestServerRenewsExpiredCertificatesOffline(t *testing.T) {
	h := &Host{Dir: t.TempDir(), Name: "h1", Role: enroll.Server}
	c, err := enroll.NewCluster("h1", "127.0.0.1", -time.Hour)
	check(t, err)
	check(t, h.Accept(enroll.Grant{Cluster: c}))
	c.Lifetime = time.Hour
	check(t, h.writeJSON(grantFile, enroll.Grant{Cluster: c}))
	offline, cancel := context.WithCancel(t.Context())
	cancel()
	for _, want := range []bool{true, false} {
		if renewed, err := h.Refresh(offline); renewed != want || !errors.Is(err, enroll.ErrUnreachable) {
			t.Errorf("Refresh() = %v, %v, want %v", renewed, err, want)
		}
	}
	for _, name := range []string{AccessFile, masterAccessFile, workerAccessFile} {
		file, err := access.Read(h.Path(name))
		check(t, err)
		check(t, file.CheckTime(time.Now()))
	}
	check(t, h.Forget())
	if left, _ := os.ReadDir(h.Dir); len(left) != 1 || left[0].Name() != CAFile {
		t.Errorf("a removed host keeps %v", left)
	}
}

func TestInheritedVariables(t *testing.T) {
	got := withDefaults(
		[]string{"MW_SERVERS=other", "MW_TLS_CA=other", "MW_WORKER_PORTS=1-2", "MW_WORKER_DATA="},
		map[string]string{"MW_WORKER_PORTS": "3-4", "MW_WORKER_DATA": "dir"})
	if want := []string{"MW_WORKER_PORTS=1-2", "MW_WORKER_DATA=dir"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestUnitsKeepEarlierVariables(t *testing.T) {
	u := Units{Host: &Host{Dir: t.TempDir()}}
	check(t, u.saveEnvironment([]string{`AWS_KEY=a"$\`, "MW_WORKER_SLOTS=1", "MW_TOKEN=secret", "HOME=/root"}))
	check(t, u.saveEnvironment([]string{"MW_WORKER_SLOTS=2"}))
	got, _ := os.ReadFile(u.Host.Path(environmentFile))
	if want := `AWS_KEY="a\"\$\\"` + "\nMW_WORKER_SLOTS=\"2\"\n"; string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestUnitsReceiveTheVariablesOfPassEnv(t *testing.T) {
	u := Units{Host: &Host{Dir: t.TempDir()}, PassEnv: []string{"DATABASE_URL", "APP_*", "HOME", "*"}}
	check(t, u.saveEnvironment([]string{"DATABASE_URL=db", "APP_MODE=a", "APP_JOIN=mwjoin_worker_x", "HOME=/root", "SSH_TTY=/dev/pts/0"}))
	got, _ := os.ReadFile(u.Host.Path(environmentFile))
	if want := "DATABASE_URL=\"db\"\nAPP_MODE=\"a\"\n"; string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOperatorsUnitIsKept(t *testing.T) {
	u := Units{Host: &Host{}, Dir: t.TempDir()}
	check(t, os.WriteFile(u.path("worker"), []byte("[Unit]\n"), 0o644))
	t.Setenv("PATH", "")
	if err := u.Check(t.Context()); err == nil || !strings.Contains(err.Error(), "remove it first") {
		t.Errorf("Check() = %v", err)
	}
}

func TestDefaultMetricsPortNeverBlocksAStart(t *testing.T) {
	for address, want := range map[string]string{"10.0.0.1": "127.0.0.1:7183", "127.0.0.2": "127.0.0.2:7183"} {
		if got := metricsAddress(enroll.Member{Address: address}, "server"); got != want {
			t.Errorf("the server at %s has its metrics on %s, want %s", address, got, want)
		}
	}
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer taken.Close()
	t.Setenv("MW_SERVER_METRICS", "")
	for address, want := range map[string]string{taken.Addr().String(): "", "127.0.0.1:0": "127.0.0.1:0"} {
		defaults := map[string]string{"MW_SERVER_METRICS": address}
		dropBlockedMetrics(defaults, "server", zerolog.Nop())
		if got := defaults["MW_SERVER_METRICS"]; got != want {
			t.Errorf("the default %s became %q, want %q", address, got, want)
		}
	}
}

func TestChangedAddressIsExplained(t *testing.T) {
	// An IP address needs no lookup, and explainAddress does not connect to it.
	moved, other := enroll.Member{Name: "h1", Address: "192.0.2.213"}, enroll.Member{Name: "h2"}
	for want, members := range map[string][]enroll.Member{
		`"mw cluster restore --address`: {moved},
		`"mw cluster remove h1"`:        {moved, other},
	} {
		g := enroll.Grant{Cluster: enroll.Cluster{Members: members}}
		if err := explainAddress(t.Context(), net.ErrClosed, g, moved); !errors.Is(err, net.ErrClosed) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	if err := explainAddress(t.Context(), net.ErrClosed, enroll.Grant{}, enroll.Member{Address: "127.0.0.2"}); err != net.ErrClosed {
		t.Errorf("a loopback address: %v", err)
	}
}
