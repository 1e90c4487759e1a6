package upgrade_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// version1Workflow was written for 1.6.0. Do not adapt it: the recordings hold its runs and its schedule.
// Only a recording submits it. Each step relies on a rule that version 2 lacks:
//
//	list, lines   The text of the result selects JSON or lines. All files are passed on.
//	count         Only the last command's exit code counts.
//	copy, item    Placeholders receive the item.
//	append        The item is appended to a command without a placeholder.
//	large         Strings are compared as numbers.
//	load          A script inserts a parameter.
//	teardown      It undoes the step in "after", and unused-teardown is skipped with that step.
const version1Workflow = `params: {run: "", region: eu}
tasks:
  setup: step-log $run setup
  list:
    run: |
      step-log $run list; echo inherited > part.txt
      echo '[{"table": "users"}, {"table": "orders"}]' > $MW_RESULT
  lines: printf 'a b\nc\n' > $MW_RESULT
  copy: {each-from: list, run: 'step-log $run copy {table}; echo {table} > $MW_RESULT'}
  item: {each-from: lines, run: 'step-log $run item {} && echo {} > $MW_RESULT'}
  append: {each-from: lines, after: item, run: step-log $run append}
  count: {after: item, run: 'false; echo 12 > $MW_RESULT'}
  small: {after: count, if: int(steps.count.result) < 10, run: step-log $run small}
  large: {after: count, if: steps.count.result > "9", run: step-log $run large}
  load:
    after: [setup, list, copy, item, large]
    inherit-files: true
    script: |
      step-log $run load
      echo $(mw.params.region) $(cat part.txt $MW_STEPS/copy/* $MW_STEPS/item/*) > $MW_RESULT
  teardown: {finally: true, after: setup, run: step-log $run teardown}
  unused-teardown: {finally: true, after: small, run: step-log $run unused-teardown}
`

func TestLongVersion1WorkflowsResume(t *testing.T) {
	forEachRecording(t, withRecording("version1", releases[7:]), testVersion1Workflows)
}

// testVersion1Workflows finishes a failed, a held and a scheduled run of a workflow file, and a scheduled run
// from the Go builder. In the failed run, the second element of the step "item" has failed.
func testVersion1Workflows(t *testing.T, r recorded) {
	program := r.program(t, "library")
	if recording() {
		recordVersion1Workflows(t, r, program)
	}
	q := r.openOwnedQueue(t, "version1")
	q.startMaster("master")
	startWorker(t, q.Cluster, "worker", 4)
	startProgram(t, append(q.workerEnv(), "STEP_LOG="+q.stepLog()), program, "work")

	q.alice("release", "key=held")
	resumed := strings.TrimSpace(q.alice("resume", "key=failed"))
	for _, run := range []string{"key=held", resumed, q.awaitRun("scheduled")} {
		q.expectRun(run, "load", "eu inherited users orders a b c")
	}
	q.expectRun(q.awaitRun("go-schedule"), "join", "users orders, 0 of none")

	rest := []string{"setup", "item c", "append a b", "append c", "large", "load", "teardown"}
	all := append([]string{"list", "copy users", "copy orders", "item a b"}, rest...)
	q.expectSteps(slices.Concat(stepsOf("failed", rest...), stepsOf("held", all...), stepsOf("scheduled", all...),
		stepsOf("go-schedule", "setup", "users", "orders", "large", "teardown")))
}

// awaitRun waits until a schedule has submitted a run, and returns the run's ID.
func (q *ownedQueue) awaitRun(schedule string) (id string) {
	await(q.t, "a run of "+schedule, func() bool {
		id = strings.TrimSpace(q.alice("ps", "--name", schedule, "-o", "id"))
		return id != ""
	})
	return id
}

// expectRun waits for a run's success, and checks the result of one step and the skipped steps.
func (q *ownedQueue) expectRun(run, step, result string) {
	q.alice("wait", "--timeout", "50s", run)
	if got := strings.Trim(q.alice("results", run+"/"+step), "\"\n"); got != result {
		q.t.Errorf("result of %s/%s: got %q, want %q", run, step, got, result)
	}
	for _, skipped := range []string{"small", "unused-teardown"} {
		if status := q.alice("status", "-o", "jsonl", run+"/"+skipped); !strings.Contains(status, `"state":"skipped"`) {
			q.t.Errorf("%s/%s was not skipped: %s", run, skipped, status)
		}
	}
}

func recordVersion1Workflows(t *testing.T, r recorded, program string) {
	q := r.newOwnedQueue(t, `test "$*" != "failed item c"`)
	q.admin("store", "set", q.blobs())
	worker := startWorker(t, q.Cluster, "worker", 4)
	file := filepath.Join(t.TempDir(), "workflow.yaml")
	check(t, os.WriteFile(file, []byte(version1Workflow), 0o600))

	q.alice("submit", "--detach", "--file", file, "--key", "failed", "--param", "run=failed")
	awaitStatus(t, q.alice, "failed", `(?m)^state +failed`)
	stop(t, worker)
	q.alice("submit", "--detach", "--file", file, "--key", "held", "--param", "run=held")
	q.alice("hold", "key=held")

	times := yearlyAfterRecording()
	q.alice("cron", "add", "scheduled", times, "--zone", "UTC", "--file", file, "--param", "run=scheduled")
	q.run(q.aliceEnv(), program, "schedule", times)
	q.requireNoRun("scheduled", "go-schedule")
	q.save(r, "version1")
}
