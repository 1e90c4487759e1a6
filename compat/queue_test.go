package compat_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/mwtest"
	"github.com/mwqueue/mw/worker"
)

// busy is the file for which commands run on that are to be found running.
const busy = "/tmp/mw-compat-busy"

// TestQueueGoesOn opens a queue that was killed as a whole, with tasks in every
// state. What had ended is read as it was; today's master and worker end the rest. Then all of
// them go into the history, and are found there.
func TestQueueGoesOn(t *testing.T) {
	t.Parallel()
	if *write {
		writeQueue(t)
	}
	c := resume(t, "queue")
	compare(t, "queue.txt", listing(t, c.Servers()))
	ended := []string{"--state", "done", "--state", "failed", "--state", "timed_out", "--state", "cancelled", "--state", "dead"}
	compareJSON(t, "ps.jsonl", mw(t, c, "ps", "-n", "1000", "-o", "jsonl"))
	compareJSON(t, "workers.jsonl", mw(t, c, "workers", "-o", "jsonl"))
	ids := strings.Fields(mw(t, c, append([]string{"ps", "-n", "1000", "-o", "id"}, ended...)...))
	told := tell(t, c, ids)
	compareJSON(t, "status.jsonl", told)

	stop := func() {}
	if !*write {
		stop = lead(t, c, 100*365*24*time.Hour)
	} else if _, err := c.StartMaster("master"); err != nil {
		t.Fatal(err)
	}
	await(t, "the cancel", func() bool { // before a worker can run that task
		return strings.Contains(mw(t, c, "ps", "--name", "unwanted"), "cancelled")
	})
	if _, err := c.StartWorker("newcomer", 4); err != nil {
		t.Fatal(err)
	}
	if !*write {
		fail(t, c, "greet")
	}
	mw(t, c, "zk", "delete", "/workers/by-hand")
	all := strings.Fields(mw(t, c, "ps", "-n", "1000", "-o", "id"))
	if out, err := try(t, c, append([]string{"wait", "--timeout", "40s"}, all...)...); strings.Contains(fmt.Sprint(err), "exit status 124") {
		t.Errorf("not all have ended: %v\n%s\n%s", err, out, mw(t, c, "ps"))
	}
	compare(t, "ends.txt", ends(t, c, all))
	if again := tell(t, c, ids); again != told {
		t.Errorf("what had ended has changed:\n%s\nwas\n%s", again, told)
	}
	if *write {
		return
	}
	stop()
	lead(t, c, time.Millisecond)
	await(t, "the history", func() bool { return mw(t, c, "zk", "ls", "/tasks") == "[]\n" })
	if listed := strings.Fields(mw(t, c, "ps", "-o", "id")); !slices.Equal(listed, all) {
		t.Errorf("the history has %v, want %v", listed, all)
	}
	if _, err := try(t, c, "submit", "--name", "failed", "--key", "nightly", "exit 3"); !strings.Contains(fmt.Sprint(err), "exit status 3") {
		t.Errorf("a key of then: %v", err)
	}
	compare(t, "ends.txt", ends(t, c, strings.Fields(mw(t, c, "ps", "-o", "id"))))
}

// lead runs a master that leaves ended tasks their znodes for that long.
func lead(t *testing.T, c *mwtest.Cluster, retention time.Duration) (stop func()) {
	t.Helper()
	m, err := master.New(master.Config{
		Coordinator: coordinator.Config{Servers: []string{c.Servers()}, SessionTimeout: c.SessionTimeout()},
		Retention:   retention,
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var leading sync.WaitGroup
	leading.Go(func() { _ = m.Run(ctx) })
	stop = func() {
		cancel()
		leading.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// fail runs a worker whose handler of that name fails. Tasks for it failed on any worker of
// then; today they wait for one that has it.
func fail(t *testing.T, c *mwtest.Cluster, handler string) {
	t.Helper()
	w, err := worker.New(worker.Config{
		Coordinator: coordinator.Config{Servers: []string{c.Servers()}}, Name: "handler", Dir: t.TempDir(),
		Handlers: map[string]worker.Handler{
			handler: func(context.Context, worker.Task) ([]byte, error) { return nil, errors.New("as then") },
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = w.Run(ctx, nil) })
	t.Cleanup(func() {
		cancel()
		running.Wait()
	})
}

// tell is what mw status and mw logs say of each task.
func tell(t *testing.T, c *mwtest.Cluster, ids []string) string {
	t.Helper()
	var told strings.Builder
	for _, id := range ids {
		told.WriteString(mw(t, c, "status", "-o", "json", id))
		logs, err := try(t, c, "logs", id)
		// Of some the output is gone with the worker. That had no exit code of its own.
		gone := strings.Contains(fmt.Sprint(err), "exit status 125") && strings.Contains(fmt.Sprint(err), "are left")
		text, _ := json.Marshal(map[string]any{"logs": logs, "whole": err == nil || gone})
		fmt.Fprintf(&told, "%s\n", text)
	}
	return told.String()
}

// ends is how each task has ended.
func ends(t *testing.T, c *mwtest.Cluster, ids []string) string {
	t.Helper()
	var lines strings.Builder
	for _, id := range ids {
		var task struct {
			ID, State string
			Spec      struct{ Name string }
		}
		if err := json.Unmarshal([]byte(mw(t, c, "status", "-o", "json", id)), &task); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&lines, "%s %s %q\n", task.ID, task.State, task.Spec.Name)
	}
	return lines.String()
}

// compareJSON is compare for lines of JSON, which may have more fields than then.
func compareJSON(t *testing.T, name, got string) {
	t.Helper()
	if *write {
		compare(t, name, got)
		return
	}
	text, err := os.ReadFile(stored(name))
	if err != nil {
		t.Fatal(err)
	}
	then, now := strings.Split(string(text), "\n"), strings.Split(got, "\n")
	if len(then) != len(now) {
		t.Fatalf("%s has %d lines, want %d:\n%s", name, len(now), len(then), got)
	}
	for i := range then {
		var old, fresh any
		if then[i] == "" {
			continue
		}
		if err := json.Unmarshal([]byte(then[i]), &old); err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal([]byte(now[i]), &fresh); err != nil {
			t.Fatal(err)
		}
		if missing := missing(old, fresh); missing != "" {
			t.Errorf("%s, line %d: %s\n%s", name, i+1, missing, now[i])
		}
	}
}

// missing says what of an old value a new one does not have, or "".
func missing(old, fresh any) string {
	switch old := old.(type) {
	case map[string]any:
		fresh, _ := fresh.(map[string]any)
		for _, key := range slices.Sorted(maps.Keys(old)) {
			if _, ok := fresh[key]; !ok {
				return key + " is missing"
			}
			if m := missing(old[key], fresh[key]); m != "" {
				return key + ": " + m
			}
		}
		return ""
	case []any:
		fresh, _ := fresh.([]any)
		if len(old) != len(fresh) {
			return fmt.Sprintf("%d, want %d", len(fresh), len(old))
		}
		for i := range old {
			if m := missing(old[i], fresh[i]); m != "" {
				return m
			}
		}
		return ""
	}
	if old != fresh {
		return fmt.Sprintf("%v, want %v", fresh, old)
	}
	return ""
}
