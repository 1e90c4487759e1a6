package upgrade_test

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

// A master of 1.2.0 rewrites a history block whose records refer to definitions, and its client reads that block.
func TestLongDefinitionsSurviveAMasterOfRelease120(t *testing.T) {
	t.Parallel()
	env := withEnv(map[string][]string{"master": {"MW_MASTER_RETENTION=1ms"}})
	old := start(t, clustertest.Config{Binary: binaryOf(t, releases[3]), Via: env})
	upgraded := start(t, clustertest.Config{Binary: current, Servers: old.Servers(), Via: env})
	startWorker(t, old, "worker", 1)
	archive := func(c *clustertest.Cluster, command string) string {
		defer stop(t, must(c.StartMaster("master"))(t))
		id := submit(t, c, "job", command)
		mw(t, c, "wait", id)
		await(t, "an empty /tasks", func() bool { return strings.TrimSpace(mw(t, c, "zk", "ls", "/tasks")) == "[]" })
		return id
	}
	large := archive(upgraded, "echo large; : "+strings.Repeat("x", 3000))
	archive(old, "true")
	if status := mw(t, old, "status", large); !strings.Contains(status, "done") {
		t.Errorf("the released client prints %q, want the state done", status)
	}
	must(upgraded.StartMaster("master"))(t)
	retry := strings.TrimSpace(mw(t, upgraded, "retry", large))
	mw(t, upgraded, "wait", retry)
	if output := mw(t, upgraded, "logs", retry); output != "large\n" {
		t.Errorf("the retry printed %q, want large", output)
	}
}

// The working tree keeps a failure that 1.4.0 has archived. After a rollback, that release lists and retries the
// failure, and continues to trim the history. It is the last release that deletes failures together with successes.
func TestInteropKeptFailureSurvivesARollback(t *testing.T) {
	requireInterop(t)
	t.Parallel()
	env := withEnv(map[string][]string{"master": {"MW_MASTER_RETENTION=1ms", "MW_MASTER_HISTORY_TASKS=10"}})
	old := start(t, clustertest.Config{Binary: binaryOf(t, releases[5]), Via: env})
	upgraded := start(t, clustertest.Config{Binary: current, Servers: old.Servers(), Via: env})
	startWorker(t, old, "worker", 4)
	awaitArchival := func() {
		await(t, "an empty /tasks", func() bool { return strings.TrimSpace(mw(t, old, "zk", "ls", "/tasks")) == "[]" })
	}
	fillUntilGone := func(c *clustertest.Cluster, id string) {
		fill := exec.Command(c.Binary(), "submit", "--detach", "-") // A wait could find its task deleted.
		fill.Env, fill.Stdin = c.Environ(), strings.NewReader(strings.Repeat("true\n", 600))
		check(t, fill.Run())
		await(t, "the deletion of "+id, func() bool {
			_, err := try(t, c, "status", id)
			return err != nil
		})
	}

	master := must(old.StartMaster("master"))(t)
	success, failure := submit(t, old, "success", "true"), submit(t, old, "failure", "echo no tape; exit 3")
	awaitArchival()
	before := mw(t, old, "status", "-o", "json", failure)
	stop(t, master)

	master = must(upgraded.StartMaster("master"))(t)
	fillUntilGone(upgraded, success)
	awaitArchival()
	stop(t, master)

	if after := mw(t, old, "status", "-o", "json", failure); after != before {
		t.Errorf("the released client prints\n%s\nwant\n%s", after, before)
	}
	if listed := strings.TrimSpace(mw(t, old, "ps", "--state", "failed", "-o", "id")); listed != failure {
		t.Errorf("the released client lists %q, want %s", listed, failure)
	}
	retry := strings.TrimSpace(mw(t, old, "retry", failure))
	must(old.StartMaster("master"))(t)
	if _, err := try(t, old, "wait", retry); exitCode(err) != 3 {
		t.Errorf("the retry ended with %v, want exit code 3", err)
	}
	fillUntilGone(old, failure)
}
