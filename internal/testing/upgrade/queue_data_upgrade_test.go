package upgrade_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

// forever is a retention period that keeps recordings from expiring.
const forever = "876000h"

func TestLongQueueFeaturesResume(t *testing.T) {
	forEachRecording(t, withRecording("features", releases[1:]), testQueueFeatures)
}

// testQueueFeatures resumes a queue and its worker from their data directories. The queue uses
// features that release 0.1.0 lacks: arrays, idempotency keys, history, a schedule, a limit and
// dependencies.
func testQueueFeatures(t *testing.T, r recorded) {
	if recording() {
		recordQueueFeatures(t, r)
	}
	dir := t.TempDir()
	r.unpack(t, "worker", filepath.Join(dir, "worker"))
	c := r.resume(t, "features", clustertest.Config{Dir: dir, Via: withEnv(map[string][]string{
		"master": {"MW_MASTER_RETENTION=" + forever, "MW_MASTER_HISTORY=" + forever},
		"worker": {"MW_WORKER_OUTPUT_AGE=" + forever},
	})})
	r.compare(t, "features.txt", dumpTree(t, c.Servers()))
	r.compareJSON(t, "features-ps.jsonl", mw(t, c, "ps", "-o", "jsonl"))

	must(c.StartMaster("master"))(t)
	startWorker(t, c, "worker", 2)
	id := func(name string) string { return strings.TrimSpace(mw(t, c, "ps", "--name", name, "-o", "id")) }
	mw(t, c, "release", id("held"))
	mw(t, c, "wait", "--timeout", "40s", id("held"), id("unfinished array"), id("dependent"))

	var report strings.Builder
	show := func(args ...string) {
		out, err := try(t, c, args...)
		if lines := strings.Count(out, "\n"); lines > 100 {
			out = fmt.Sprintf("%d lines, %d bytes\n", lines, len(out))
		}
		fmt.Fprintf(&report, "$ mw %s\n%sexit code %d\n", strings.Join(args, " "), out, exitCode(err))
	}
	for _, name := range []string{"archived", "output", "array", "unfinished array", "dependent", "held"} {
		show("logs", id(name))
	}
	show("results", id("archived"))
	show("results", id("output"))
	show("submit", "--detach", "--name", "archived", "--key", "archived", archivedCommand)
	show("submit", "--name", "failed", "--key", "failed", "--retries", "1", "--backoff", "1ms..1ms", "exit 3")
	show("submit", "--detach", "--name", "future", "--unique", "future", "--at", "2100-01-01T00:00:00Z", "true")
	r.compare(t, "features-output.txt", report.String())

	timeDependent := []string{"next", "seconds", "worker", "assigned", "waiting", "used", "cpu_ms", "peak_memory"}
	r.compareJSON(t, "features-views.jsonl", withoutFields(t, timeDependent,
		mw(t, c, "results", "-o", "jsonl", id("array"))+
			mw(t, c, "results", "-o", "jsonl", id("unfinished array"))+
			mw(t, c, "cron", "-o", "jsonl")+
			mw(t, c, "queue", "-o", "jsonl")+
			mw(t, c, "limit", "-o", "jsonl")))

	files := t.TempDir()
	mw(t, c, "files", "-C", files, id("output"))
	if got := string(must(os.ReadFile(filepath.Join(files, "artifact.txt")))(t)); got != "kept\n" {
		t.Errorf("artifact.txt: got %q, want kept", got)
	}
	if got := mw(t, c, "logs", "--follow", strings.TrimSpace(mw(t, c, "cron", "run", "yearly"))); got != "scheduled\n" {
		t.Errorf("output of the schedule's task: got %q, want scheduled", got)
	}
}

const archivedCommand = "echo archived; echo 42 > $MW_RESULT"

// recordQueueFeatures runs the release's binary, uses each feature that stores data, and records
// the data directories of the server and the worker.
func recordQueueFeatures(t *testing.T, r recorded) {
	dir := t.TempDir()
	c := start(t, clustertest.Config{Binary: r.binary(t), Dir: dir, Via: withEnv(map[string][]string{
		"archiver": {"MW_MASTER_RETENTION=1ms"},
	})})
	archiver := must(c.StartMaster("archiver"))(t)
	worker := startWorker(t, c, "worker", 2)
	mw(t, c, "submit", "--name", "archived", "--key", "archived", archivedCommand)
	await(t, "the history", func() bool { return mw(t, c, "zk", "ls", "/tasks") == "[]\n" })
	stop(t, archiver)

	master := must(c.StartMaster("master"))(t)
	mw(t, c, "queue", "set", "batch", "--weight", "3", "--limit", "5")
	mw(t, c, "limit", "set", "db", "2")
	mw(t, c, "cron", "add", "yearly", "0 3 1 1 *", "--zone", "Europe/Berlin", "--overlap", "skip", "echo scheduled")
	mw(t, c, "cron", "pause", "yearly")
	// This output is too long for the task's znode, so only the worker has all of it.
	mw(t, c, "submit", "--name", "output", "--queue", "batch", "--need", "db=1", "seq 5000; echo kept > artifact.txt; echo 7 > $MW_RESULT")
	try(t, c, "submit", "--name", "failed", "--key", "failed", "--retries", "1", "--backoff", "1ms..1ms", "exit 3")
	const element = "echo {}; echo {} > $MW_RESULT"
	path := []string{"PATH=/usr/bin:/bin"} // "mw each" stores the caller's PATH.
	tryWithEnv(t, c, path, "each", "--name", "array", "--dir", "/", "--jobs", "1", element+"; test {} != b", ":::", "a", "b", "c")
	submit(t, c, "held", "--hold", "--priority", "5", "echo released")
	submit(t, c, "future", "--unique", "future", "--at", "2100-01-01T00:00:00Z", "true")

	check(t, os.WriteFile(busyFile, nil, 0o600))
	defer os.Remove(busyFile)
	array := strings.TrimSpace(must(tryWithEnv(t, c, path, "each", "--detach", "--name", "unfinished array", "--dir", "/", "--jobs", "1",
		"test {} = 1 || { "+blockingCommand+"; } > /dev/null; "+element, ":::", "1", "2", "3"))(t))
	submit(t, c, "dependent", "--after", array, "echo dependent")
	await(t, "the first element", func() bool { return strings.Contains(mw(t, c, "status", "-o", "jsonl", array), `"done":1`) })

	// End every session, because a later session expiry would change the znode tree while a test
	// reads it.
	check(t, worker.Kill())
	await(t, "the worker's removal", func() bool {
		return mw(t, c, "zk", "ls", "/workers")+mw(t, c, "zk", "ls", "/assign") == "[]\n[]\n"
	})
	stop(t, master)
	stop(t, c.Server())
	r.packServer(t, filepath.Join(dir, "server"), "features")
	r.pack(t, filepath.Join(dir, "worker"), "worker", "*", "output/*", "output/*/*")
}

// withoutFields removes top-level fields from each line of JSON.
func withoutFields(t *testing.T, fields []string, lines string) string {
	var out strings.Builder
	for line := range strings.Lines(lines) {
		var object map[string]any
		check(t, json.Unmarshal([]byte(line), &object))
		for _, field := range fields {
			delete(object, field)
		}
		check(t, json.NewEncoder(&out).Encode(object))
	}
	return out.String()
}
