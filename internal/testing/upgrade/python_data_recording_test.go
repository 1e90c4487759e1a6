package upgrade_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// This file writes the recordings that only python/tests/test_released_data.py can finish.

func TestRecordPythonData(t *testing.T) {
	if !recording() {
		t.Skip("runs only with -record")
	}
	for _, tt := range []struct {
		name    string
		commits []string
		record  func(*testing.T, recorded)
	}{
		{"python-calls", slices.Concat(releases[2:3], releases[7:]), recordPythonCalls}, // The calls of 1.1.0 have no envelope.
		{"python-workflows", releases[7:], recordPythonWorkflows},
		{"django-outbox.sql", releases[3:], recordDjangoOutbox},
	} {
		t.Run(tt.name, func(t *testing.T) { forEachRecording(t, withRecording(tt.name, tt.commits), tt.record) })
	}
}

// recordPythonCalls records finished and queued calls with idempotency keys, and a plain task that was interrupted after
// it had submitted its children. MW_PYTHON_CALLS is not set.
func recordPythonCalls(t *testing.T, r recorded) {
	q, python := r.newOwnedQueue(t, "true"), r.pythonModule(t, "released_program")
	// In 1.1.0, a task submits its children with the worker's MW_TOKEN.
	stopWorker := startProgram(t, append(q.aliceEnv(), "MW_WORKER_TOKEN="+q.workerToken, "PYTHONPATH="+python.dir),
		"python3", "-m", "mwqueue", "worker", python.name, "--queue=default", "--concurrency=2", "--drain-timeout=0")
	ids := python.run(q.aliceEnv(), "record")
	stopWorker()
	parent, _, _ := strings.Cut(ids, " ")
	await(t, "the parent's interruption", func() bool {
		return strings.Contains(q.alice("status", "-o", "jsonl", parent), `"state":"waiting"`)
	})
	r.write(t, "python-calls.txt", ids+"\n")
	q.save(r, "python-calls")
}

// recordPythonWorkflows records the builder's schedules, which are due when the recording is opened.
func recordPythonWorkflows(t *testing.T, r recorded) {
	q := r.newOwnedQueue(t, "true")
	r.pythonModule(t, "released_workflows").run(q.aliceEnv(), yearlyAfterRecording())
	q.requireNoRun("report", "audit", "call")
	q.save(r, "python-workflows")
}

// recordDjangoOutbox records an SQLite database as SQL. It needs Django.
func recordDjangoOutbox(t *testing.T, r recorded) {
	dump := r.pythonModule(t, "released_outbox").run(nil, filepath.Join(t.TempDir(), "db"), string(r))
	r.write(t, "django-outbox.sql", dump+"\n")
}
