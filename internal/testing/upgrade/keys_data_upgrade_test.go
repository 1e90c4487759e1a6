package upgrade_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The submits in this file were written for 1.6.0. Do not adapt them: the recordings hold their digests.

// shellParent submits children without keys, waits for a held child, and returns all IDs. It is a plain task, like
// the handler go-parent.
const shellParent = `set -e
ids=$(mw submit --detach step-log shell-parent task)
ids="$ids $(mw submit --detach --array 1-2 'step-log shell-parent {}')"
ids="$ids $(mw submit --detach --on-failure 'echo $MW_ENDED_ID' 'step-log shell-parent hook')"
gate=$(mw submit --detach --hold step-log shell-parent gate)
mw wait $gate
echo $ids $gate > $MW_RESULT`

var parents = []string{"shell-parent", "go-parent"}

func TestLongKeysFindTheirTasks(t *testing.T) {
	forEachRecording(t, withRecording("keys", releases[7:]), testKeys)
}

// testKeys repeats submits whose tasks have finished or are held, as a direct client and with a token.
// It also finishes plain tasks that were interrupted while they waited for a child.
func testKeys(t *testing.T, r recorded) {
	program := r.program(t, "library")
	if recording() {
		recordKeys(t, r, program)
	}
	q := r.openOwnedQueue(t, "keys")
	q.startMaster("master")
	before := q.admin("ps", "-n", "1000", "-o", "id")
	if got, want := q.submitKeyed(program, "archived")+q.submitKeyed(program, "held"), r.text(t, "keys.txt"); got != want {
		t.Errorf("repeated submits: got\n%s\nwant\n%s", got, want)
	}
	if after := q.admin("ps", "-n", "1000", "-o", "id"); after != before {
		t.Errorf("tasks after the repeated submits: got\n%s\nwant\n%s", after, before)
	}
	for client, env := range q.clients() {
		if _, err := tryWithEnv(t, q.Cluster, env, "submit", "--detach", "--key", "archived-command", "false"); exitCode(err) != 64 {
			t.Errorf("another command with a key of the %s client: got %v, want exit code 64", client, err)
		}
	}

	startWorker(t, q.Cluster, "worker", 4)
	startProgram(t, append(q.workerEnv(), "STEP_LOG="+q.stepLog()), program, "work")
	for _, parent := range parents {
		children := q.childrenOf(parent)
		q.alice("release", children[len(children)-1])
		q.alice("wait", "--timeout", "50s", "key="+parent)
		if got := strings.Fields(strings.Trim(q.alice("results", "key="+parent), "\"\n")); !slices.Equal(got, children) {
			t.Errorf("children of the second attempt of %s: got %v, want %v", parent, got, children)
		}
		if after := q.childrenOf(parent); !slices.Equal(after, children) {
			t.Errorf("all children of %s: got %v, want %v", parent, after, children)
		}
	}
	q.expectSteps([]string{"shell-parent gate", "go-parent gate"})
}

// clients returns the variables of two clients, which have separate keys.
func (q *ownedQueue) clients() map[string][]string {
	return map[string][]string{"direct": {"MW_USER=dora"}, "token": q.aliceEnv()}
}

// submitKeyed submits held tasks of every kind for both clients, with keys that start with a prefix.
// It returns one line per submit, which ends with the ID of the task, or of a workflow file's step.
func (q *ownedQueue) submitKeyed(program, prefix string) string {
	dir := q.t.TempDir()
	file := func(name, text string) string {
		check(q.t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		return filepath.Join(dir, name)
	}
	key := "--key=" + prefix + "-"
	submits := [][]string{
		{"submit", key + "command", "echo command"},
		{"submit", key + "arguments", "--env", "A=1", "--retries", "2", "--label", "team=shop", "--", "echo", "a b"},
		{"submit", key + "reserved", "--key-for", forever, "true"},
		{"submit", key + "hook", "--on-failure", "echo $MW_ENDED_ID", "true"},
		{"submit", key + "array", "--array", "1-2", "echo {}"},
		{"submit", key + "script", "--dir", "/", "--script", file("job.sh", "#!/bin/sh\necho script\n")},
		{"submit", key + "workflow", "--file", file("flow.yaml", "version: 2\ntasks: {a: {hold: true, run: 'true'}}\n")},
		{"each", key + "each", "--dir", "/", "echo {}", ":::", "a", "b"},
	}
	if prefix == "held" { // A finished task releases its unique key.
		submits = append(submits, []string{"submit", "--unique=held-unique", "true"})
	}
	var report strings.Builder
	for _, client := range []string{"direct", "token"} {
		env := append(q.clients()[client], "PATH=/usr/bin:/bin") // "mw each" stores the caller's PATH.
		for _, args := range submits {
			command := []string{q.Binary(), args[0], "--detach"}
			if !slices.Contains(args, "--file") {
				command = append(command, "--hold")
			}
			output := q.run(env, append(command, args[1:]...)...)
			fmt.Fprintln(&report, client, args[1], strings.Fields(output)[0])
		}
		for id := range strings.Lines(q.run(env, program, "submit", prefix+"-go")) {
			fmt.Fprintf(&report, "%s %s-go %s", client, prefix, id)
		}
	}
	return report.String()
}

// childrenOf returns the IDs of the children of the task with a key, oldest first.
func (q *ownedQueue) childrenOf(key string) []string {
	return slices.Sorted(strings.FieldsSeq(q.alice("ps", "--parent", taskID(q.alice, key), "-o", "id")))
}

func recordKeys(t *testing.T, r recorded, program string) {
	q := r.newOwnedQueue(t, "true")
	q.startMaster("archiver")
	worker := startWorker(t, q.Cluster, "worker", 4)
	stopProgram := startProgram(t, q.workerEnv(), program, "work")
	report := q.submitKeyed(program, "archived")
	for line := range strings.Lines(report) {
		id := strings.Fields(line)[2]
		q.admin("release", id)
		q.admin("wait", id)
	}
	// Arrays and tasks with --key-for stay in /tasks.
	last := taskID(q.alice, "archived-go-workflow")
	await(t, "the history", func() bool { return !strings.Contains(q.admin("zk", "ls", "/tasks"), last) })
	q.startMaster("master")
	r.write(t, "keys.txt", report+q.submitKeyed(program, "held"))

	q.alice("submit", "--detach", "--key", "shell-parent", shellParent)
	q.alice("submit", "--detach", "--key", "go-parent", "--handler", "go-parent", `"go-parent"`)
	for _, parent := range parents {
		await(t, "the children of "+parent, func() bool { return len(q.childrenOf(parent)) == 4 })
		q.alice(append([]string{"wait"}, q.childrenOf(parent)[:3]...)...)
	}
	stopProgram()
	stop(t, worker)
	for _, parent := range parents {
		awaitStatus(t, q.alice, parent, `(?m)^state +waiting`)
	}
	q.save(r, "keys")
}
