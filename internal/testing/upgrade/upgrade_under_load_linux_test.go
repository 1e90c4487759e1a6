package upgrade_test

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

// Clients of both versions keep the workers busy while a cluster of the previous release is upgraded as the manual
// describes. No client fails, and every command runs exactly once.
func TestInteropPreviousReleaseUpgradesUnderLoad(t *testing.T) {
	released := previousBinary(t)
	t.Parallel()
	dir := t.TempDir()
	program := filepath.Join(dir, "mw")
	install(t, released, program)
	c := start(t, clustertest.Config{Binary: program, Dir: dir, Members: 3})
	masters := []*clustertest.Process{must(c.StartMaster("master1"))(t), must(c.StartMaster("master2"))(t)}
	workers := []*clustertest.Process{startWorker(t, c, "worker1", 4), startWorker(t, c, "worker2", 4)}

	load := &ledgerLoad{t: t, dir: t.TempDir(), want: make(map[string]int)}
	finish := filepath.Join(dir, "finish")
	long := submit(t, c, "long", load.command("long")+"; until [ -e "+finish+" ]; do sleep 0.1; done; echo $MW_TASK_ID")
	running, stopLoad := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stopLoad()
	for version, binary := range map[string]string{"released": released, "current": current} {
		client := start(t, clustertest.Config{Binary: binary, Servers: c.Servers()})
		for i := range 3 {
			clients.Go(func() { load.run(running, client, fmt.Sprint(version, i)) })
		}
	}

	load.awaitProgress()
	install(t, current, program)
	for _, p := range slices.Concat(c.Members(), masters) {
		stop(t, p)
		check(t, p.Start())
		check(t, c.AwaitServer(t.Context()))
		load.awaitProgress()
	}
	for _, p := range workers {
		check(t, p.Signal(syscall.SIGUSR2))
		await(t, "the worker's reload", func() bool {
			image, _ := os.Stat(fmt.Sprintf("/proc/%d/exe", p.PID()))
			return os.SameFile(image, must(os.Stat(program))(t))
		})
		load.awaitProgress()
	}
	stopLoad()
	clients.Wait()

	check(t, os.WriteFile(finish, nil, 0o600))
	awaitDone(t, c, []string{long})
	load.checkLedger()
}

// A ledgerLoad submits commands that each append a unique line to one file, the ledger.
type ledgerLoad struct {
	t   *testing.T
	dir string

	mu       sync.Mutex
	want     map[string]int // the expected count of each line
	finished int            // the number of submits that have returned
}

// command returns a command that appends the line, and expects it to run once.
func (l *ledgerLoad) command(line string) string {
	l.expect(line)
	return l.appendCommand(line)
}

func (l *ledgerLoad) appendCommand(line string) string {
	return fmt.Sprintf("echo %s >> %s/ledger", line, l.dir)
}

func (l *ledgerLoad) expect(lines ...string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range lines {
		l.want[line]++
	}
}

// run submits one kind of job after the other, and waits for each, until ctx ends.
func (l *ledgerLoad) run(ctx context.Context, client *clustertest.Cluster, name string) {
	kinds := []func(label string) []string{l.plainTask, l.array, l.retriedTask, l.workflow}
	for i := 0; ctx.Err() == nil; i++ {
		flags := kinds[i%len(kinds)](fmt.Sprintf("%s-%d", name, i))
		if _, err := try(l.t, client, append([]string{"submit"}, flags...)...); err != nil {
			l.t.Error(err)
		}
		l.mu.Lock()
		l.finished++
		l.mu.Unlock()
	}
}

func (l *ledgerLoad) plainTask(label string) []string {
	return []string{"sleep 0.2; " + l.command(label)}
}

func (l *ledgerLoad) array(label string) []string {
	for i := 1; i <= 10; i++ {
		l.expect(fmt.Sprintf("%s-%d", label, i))
	}
	return []string{"--array", "1-10", l.appendCommand(label + "-$MW_INDEX")}
}

func (l *ledgerLoad) retriedTask(label string) []string {
	l.expect(label+"-1", label+"-2")
	return []string{"--retries", "1", l.appendCommand(label+"-$MW_ATTEMPT") + "; test $MW_ATTEMPT = 2"}
}

func (l *ledgerLoad) workflow(label string) []string {
	const format = "version: 2\ntasks:\n  a: %q\n  b:\n    run: %q\n    after: a\n"
	first := l.command(label+"-a") + "; echo passed > $MW_RESULT"
	second := "grep passed $MW_STEPS/a && " + l.command(label+"-b")
	file := filepath.Join(l.dir, label+".yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, format, first, second), 0o600); err != nil {
		l.t.Error(err)
	}
	return []string{"--file", file}
}

// awaitProgress waits until 40 more submits have returned.
func (l *ledgerLoad) awaitProgress() {
	finished := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.finished
	}
	goal := finished() + 40
	await(l.t, "the clients' progress", func() bool { return finished() >= goal })
}

// checkLedger compares the ledger with the submitted commands. The clients must have stopped.
func (l *ledgerLoad) checkLedger() {
	got := make(map[string]int)
	for _, line := range strings.Fields(string(must(os.ReadFile(filepath.Join(l.dir, "ledger")))(l.t))) {
		got[line]++
	}
	all := maps.Clone(got)
	maps.Copy(all, l.want)
	for line := range all {
		if got[line] != l.want[line] {
			l.t.Errorf("the command %s ran %d times, want %d", line, got[line], l.want[line])
		}
	}
	l.t.Logf("%d submits ran %d commands", l.finished, len(got))
}
