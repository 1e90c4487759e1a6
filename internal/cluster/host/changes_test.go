package host

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/rs/zerolog"
)

func TestChangeFor(t *testing.T) {
	for _, c := range []struct {
		process, running, wanted string
		isOutdated               bool
		want                     change
	}{
		{"worker", "--slots 2", "--slots 2", false, keep},
		{"worker", "--slots 2", "--slots 2", true, reload},
		{"worker", "--run-as mw --slots 2", "--run-as mw --label a=b --slots=4", false, reload},
		{"worker", "--run-as mw", "--run-as nobody", false, restart},
		{"worker", "--slots 2", "--slots 2 --offer gpus=0,1", false, restart},
		{"worker", "--keep slots --slots 2", "--keep queue --slots 2", false, restart},
		{"server", "--id 1 --member a", "--id 1 --member a --member b --join", false, keep},
		{"server", "--id 1", "--id 2", false, restart},
		{"master", "--access a", "--access a", true, restart},
	} {
		running := instance{args: strings.Fields(c.running), settings: "same", isOutdated: c.isOutdated}
		wanted := instance{args: strings.Fields(c.wanted), settings: "same"}
		if got := changeFor(c.process, running, wanted); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
		if got := changeFor(c.process, instance{}, wanted); got != restart {
			t.Errorf("%+v without a running process: got %v", c, got)
		}
	}
}

func newServerHost(t *testing.T) *Host {
	h := &Host{Dir: t.TempDir(), Name: "h1", Role: enroll.Server}
	c, err := enroll.NewCluster("h1", "127.0.0.1", time.Hour)
	check(t, err)
	check(t, h.Accept(enroll.Grant{Cluster: c}))
	return h
}

func TestAVariableRestartsOnlyItsProcess(t *testing.T) {
	u := Units{Host: newServerHost(t), Dir: t.TempDir()}
	settings := make(map[string]string)
	expect := func(want ...string) {
		t.Helper()
		var changed []string
		for _, process := range u.Host.Processes() {
			wanted, err := u.wanted(process)
			check(t, err)
			if wanted.settings != settings[process] {
				changed = append(changed, process)
			}
			settings[process] = wanted.settings
		}
		if !slices.Equal(changed, want) {
			t.Errorf("changed %v, want %v", changed, want)
		}
	}
	expect("server", "master", "worker")
	check(t, u.saveEnvironment([]string{"MW_MASTER_RETENTION=1h"}))
	expect("master")
	check(t, u.saveEnvironment([]string{"MW_LOG_LEVEL=debug", "MW_LOG_FORMAT=json"}))
	expect("server", "master", "worker")
	check(t, u.saveEnvironment([]string{"MW_LOG_LEVEL=debug"}))
	expect()
	check(t, os.Mkdir(u.path("worker")+".d", 0o755))
	check(t, os.WriteFile(u.path("worker")+".d/override.conf", []byte("[Service]\nNice=5\n"), 0o644))
	expect("worker")
}

func TestReloadFollowsTheHostsSettings(t *testing.T) {
	h := newServerHost(t)
	argv, _, err := h.Command("", "worker", zerolog.Nop())
	check(t, err)
	t.Setenv(dirVariable, h.Dir)
	for flag, isApplied := range map[string]bool{"--slots=4": true, "--run-as=nobody": false} {
		h.WorkerFlags = []string{flag}
		check(t, h.Save())
		args, err := ReloadArguments(argv[1:])
		check(t, err)
		if slices.Contains(args, flag) != isApplied {
			t.Errorf("after setting %s, the worker reloads with %q", flag, args)
		}
	}
}

func TestANewUnitAloneDoesNotRestartTheWorker(t *testing.T) {
	u := Units{Host: newServerHost(t), Program: "/usr/bin/mw", Dir: t.TempDir()}
	check(t, os.WriteFile(u.Host.Path(startedUnitFile), []byte("Type=simple\n"), 0o600))
	expect := func(process string, running instance, want change, wantDeferred bool) {
		t.Helper()
		check(t, os.WriteFile(u.path(process), []byte("Type=notify\n"), 0o644))
		wanted, err := u.wanted(process)
		check(t, err)
		got, isDeferred, err := u.plan(process, running, wanted)
		check(t, err)
		if got != want || isDeferred != wantDeferred {
			t.Errorf("%+v: got %v and deferred = %t, want %v and %t", running, got, isDeferred, want, wantDeferred)
		}
	}
	master, err := u.instanceOf("master", u.Host.Path(startedUnitFile))
	check(t, err)
	expect("master", master, restart, false)

	worker, err := u.instanceOf("worker", u.Host.Path(startedUnitFile))
	check(t, err)
	expect("worker", worker, keep, true)
	worker.isOutdated = true
	expect("worker", worker, reload, true)
	moved := worker
	moved.program = "/usr/local/bin/mw"
	expect("worker", moved, restart, false)
	check(t, u.saveEnvironment([]string{"MW_WORKER_GRACE=1m"}))
	expect("worker", worker, restart, false)
}

func TestWorkerKillsDaemonsByDefault(t *testing.T) {
	u := Units{Host: newServerHost(t), Dir: t.TempDir()}
	if _, env, err := u.Command("worker", zerolog.Nop()); err != nil || !slices.Contains(env, KillDaemonsVariable+"=true") {
		t.Errorf("the worker does not get %s (error: %v)", KillDaemonsVariable, err)
	}
}

func TestWorkerInheritsTheReserveAtItsNextStart(t *testing.T) {
	u := Units{Host: newServerHost(t), Dir: t.TempDir()}
	before, err := u.wanted("worker")
	check(t, err)
	g, err := u.Host.Grant()
	check(t, err)
	g.Reserve.Bytes = 4096
	check(t, u.Host.Accept(g))
	if after, err := u.wanted("worker"); err != nil || changeFor("worker", before, after) != keep {
		t.Errorf("the cluster's reserve restarts the worker (error: %v)", err)
	}
	for own, want := range map[string]string{"": "4096", "0": "0", "1G": "1G"} {
		t.Setenv("MW_WORKER_RESERVE_MEM", own)
		if _, env, err := u.Command("worker", zerolog.Nop()); err != nil || !slices.Contains(env, "MW_WORKER_RESERVE_MEM="+want) {
			t.Errorf("with its own reserve %q, the worker does not get %s (error: %v)", own, want, err)
		}
	}
}
