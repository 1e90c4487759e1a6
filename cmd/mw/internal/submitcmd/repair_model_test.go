package submitcmd

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

var repairSeed = flag.Uint64("repair.seed", 1, "the seed of TestLongRepairWithEveryPairOfKeys")

// Each pair of keys meets in some workflow file; see coverKeyPairs. Each file runs twice: once cleanly, and once with
// failures, a cancel during an outage of the blob store, pauses, resumes and the history. Both runs must compute the
// same values. No step may run without the lock that its setup takes, and each run must release that lock.
func TestLongRepairWithEveryPairOfKeys(t *testing.T) {
	t.Parallel()
	stepKeys := slices.Sorted(maps.Keys(stepValues))
	if err := checkContainers(); err != nil {
		t.Run("image", func(t *testing.T) { t.Skip(err) })
		stepKeys = slices.DeleteFunc(stepKeys, func(key string) bool { return key == "image" })
	}
	var all sync.WaitGroup // The files mostly wait, so -parallel should not limit them.
	r := rand.New(rand.NewPCG(*repairSeed, 0))
	for i, keys := range coverKeyPairs(r, stepKeys) {
		all.Go(func() {
			t.Run(strconv.Itoa(i), func(t *testing.T) {
				m := &repairModel{repairCluster: newRepairCluster(t), rand: rand.New(rand.NewPCG(*repairSeed, uint64(i+1))), keys: keys, variant: i}
				t.Log(keys)
				want := m.runCleanly()
				if got := m.runWithFaults(); !maps.Equal(got, want) {
					t.Errorf("the repaired run has\n%v, want\n%v", got, want)
				}
			})
		})
	}
	all.Wait()
}

// modelScript is the command of every step. Its arguments are the step's name, whether it needs the lock, the
// dependencies whose results it reads, and its item. It fails if a file names this execution.
const modelScript = `cd "${0%/*}"; me=$1.${MW_INDEX:-1}; echo >> ran-$me
test "$GIVEN" = value-of-given || echo "$me has run without the secret of the flag" >> faults
test $2 = free || test -d lock || echo "$me has run without its setup" >> faults
case $1 in lock) mkdir -p lock;; parts) touch lock/$me;; esac
case $3 in *parts*) test -e lock/parts.$MW_INDEX || echo "$me lacks what its counterpart has left in the lock" >> faults;; esac
test -e fail-$me.$(grep -c '' ran-$me) && exit 1
sum=$( (echo $me $4; for d in $3; do cat "$MW_STEPS/$d" "$MW_STEPS/$d"/*; done) 2>/dev/null | cksum)
echo $sum > out-$me; (echo a${sum% *}; echo b) > "$MW_RESULT"
case $1 in unlock) rm -r lock;; big) seq 20000 > "$MW_RESULT";; optional) exit 1;; esac
`

// A repairModel runs one generated workflow file. The external resource is the directory "lock".
type repairModel struct {
	*repairCluster
	rand    *rand.Rand
	keys    fileKeys
	variant int

	dir        string // holds the script and the effects of the current run
	file       map[string]any
	failedRuns int
}

type fields = map[string]any

// generate writes the workflow for a new directory.
func (m *repairModel) generate() {
	m.dir, m.failedRuns = m.t.TempDir(), 0
	must(0, os.WriteFile(filepath.Join(m.dir, "step"), []byte(modelScript), 0o600))
	line := func(name, lock string, inputs ...string) string {
		return fmt.Sprintf("sh %s/step %s %s '%s'", m.dir, name, lock, strings.Join(inputs, " "))
	}
	tasks := fields{
		"lock":     fields{"run": "touch lock.key && " + line("lock", "free"), "outputs": "lock.key"},
		"list":     line("list", "free"),
		"big":      line("big", "free"),
		"optional": fields{"run": line("optional", "free"), "allow-failure": true},
		"parts":    fields{"run": line("parts", "locked", "lock") + passItem, "after": "lock", "array": "1-3"},
		"mid":      fields{"run": line("mid", "locked", "lock", "list"), "after": []string{"lock", "list"}},
		"gate":     fields{"run": line("gate", "free"), "after": "big", "hold": true},
		"tail":     fields{"run": line("tail", "locked", "mid"), "after": "mid"}, // A resume reuses "mid", but must wait for the new lock.
		"unlock":   fields{"run": line("unlock", "locked"), "finally": true, "undoes": []string{"lock", "parts"}},
	}
	for i, keys := range m.keys.steps {
		name, step, lock := fmt.Sprint("s", i), make(fields), "free"
		var inputs []string
		for _, key := range keys {
			step[key] = stepValues[key]
			if text, isText := step[key].(string); isText && key != "signal" {
				step[key] = strings.ReplaceAll(text, "@", filepath.Base(m.dir)+name)
			}
			if option.Find(key).Type == option.Tasks {
				inputs = append(inputs, step[key].(string))
			}
		}
		// Finally steps run concurrently with "unlock", and after-any also accepts a failed setup.
		if (step["after"] != nil || step["after-each"] != nil) && step["finally"] == nil {
			lock = "locked"
		}
		m.setCommand(step, line(name, lock, inputs...))
		tasks[name] = step
	}
	m.file = fields{"version": 2, "params": fields{"mode": "off"}, "tasks": tasks}
	for _, key := range m.keys.topLevel {
		switch text, isText := topLevelValues[key].(string); {
		case key == "webhook":
			m.file[key] = m.webhook
		case isText:
			m.file[key] = strings.ReplaceAll(text, "@", m.dir)
		default:
			m.file[key] = topLevelValues[key]
		}
	}
}

// setCommand sets the keys of a generated step whose values depend on the step or the cluster.
func (m *repairModel) setCommand(step fields, line string) {
	has := func(key string) bool { _, ok := step[key]; return ok }
	if slices.ContainsFunc(fanOutKeys, has) && !has("handler") {
		line += passItem
	}
	if has("outputs") {
		line = `touch "$MW_NAME$MW_INDEX.out" && ` + line
	}
	if has("image") {
		line = `test "$IMAGE" = box && ` + line
	}
	if step["run"] = line; has("handler") {
		step["run"] = fields{"line": line}
	}
	if has("webhook") {
		step["webhook"] = m.webhook
	}
	if has("at") {
		step["at"] = time.Now().Add(2 * time.Second).Format(time.RFC3339)
	}
}

// passItem is the text that passes the item to a command line.
const passItem = ` "$MW_ITEM"`

func (m *repairModel) submitFile() task.ID {
	return m.submit(m.file, "--secret", "GIVEN=given", "--param", "mode=on")
}

func (m *repairModel) runCleanly() map[string]string {
	m.generate()
	run := m.submitFile()
	if r := m.finish(run); r.Status != task.StatusDone {
		m.t.Fatalf("the clean run is %s: %s", r.Status, r.Last.Error)
	}
	return m.outcome(run)
}

func (m *repairModel) runWithFaults() map[string]string {
	m.generate()
	for _, name := range slices.Sorted(maps.Keys(m.file["tasks"].(fields))) {
		step, _ := m.file["tasks"].(fields)[name].(fields)
		for _, element := range []string{"1", "2"} {
			if m.rand.IntN(3) == 0 && step["allow-failure"] == nil && name != "big" {
				must(0, os.WriteFile(filepath.Join(m.dir, fmt.Sprintf("fail-%s.%s.%d", name, element, 1+m.rand.IntN(2))), nil, 0o600))
			}
		}
	}
	run := m.submitFile()
	if m.variant%2 == 0 {
		m.cancelDuringOutage(run)
	}
	run = m.repair(run)
	m.archive(m.archivable(run))
	run = m.repair(must(m.resume(run, m.request(run, "mid"))).As.ID)
	if m.file["on-failure"] != nil {
		m.await("each failed run has sent an alert", func() bool { return len(m.read("alerts")) >= m.failedRuns })
	}
	return m.outcome(run)
}

// archivable returns the teardown of a successful run, or the run itself if it has reused the teardown. A reused
// step belongs to an unsuccessful run, which the master keeps out of the history so that it can be resumed.
func (m *repairModel) archivable(run task.ID) task.ID {
	if unlock := m.step(run, "unlock"); m.spec(unlock).StepOf == run {
		return unlock
	}
	return run
}

// cancelDuringOutage checks that the teardown does not wait for the large result of a step that it does not name.
func (m *repairModel) cancelDuringOutage(run task.ID) {
	for _, name := range []string{"big", "lock"} {
		m.wait(m.step(run, name))
	}
	must(0, os.Rename(m.store, m.store+".away"))
	must(m.queue.RequestCancel(m.ctx, ops.Ref{ID: run}))
	m.wait(m.step(run, "unlock"))
	must(0, os.Rename(m.store+".away", m.store))
}

// repair resumes a run until it succeeds, and returns the last run.
func (m *repairModel) repair(run task.ID) task.ID {
	for range 20 {
		if m.finish(run).Status == task.StatusDone {
			return run
		}
		run = must(m.resume(run, m.request(run))).As.ID
	}
	m.t.Fatal("the workflow does not succeed")
	return ""
}

// request returns a resume with or without the unchanged file. It checks that the file does not change the plan.
func (m *repairModel) request(run task.ID, from ...string) retries.PlanRequest {
	plain, withFile := retries.PlanRequest{From: from}, retries.PlanRequest{From: from, File: m.correction(m.file, run)}
	actions := func(how retries.PlanRequest) map[string]retries.Action {
		how.DryRun = true
		all := make(map[string]retries.Action)
		for _, d := range must(m.resume(run, how)).Plan {
			all[d.Name] = d.Action
		}
		return all
	}
	if got, want := actions(withFile), actions(plain); !maps.Equal(got, want) {
		m.t.Errorf("with the unchanged file, the plan is\n%v, want\n%v", got, want)
	}
	return []retries.PlanRequest{plain, withFile}[m.rand.IntN(2)]
}

// finish pauses and continues a run, opens its gates, and waits for its end.
func (m *repairModel) finish(run task.ID) submit.Result {
	control := func(action ops.Action, id task.ID) {
		if err := ops.ControlOne(m.ctx, m.queue, action, id); err != nil && !errors.Is(err, submit.ErrFinal) {
			m.t.Fatalf("%s %s: %v", action, id, err)
		}
	}
	control(ops.Hold, run)
	control(ops.Release, run)
	for _, s := range must(m.queue.Steps(m.ctx, run)) {
		if s.Reused || !s.Task.Spec.Held {
			continue
		}
		if state := s.Task.State; !slices.Contains([]string{submit.StateHeld, "skipped", "cancelled"}, state) {
			m.t.Errorf("the gate %s is %s before its release", s.Name, state)
		}
		control(ops.Release, s.Task.ID)
	}
	r := m.wait(run)
	if m.t.Log(run, r.Status, r.Last.Error); r.Status == task.StatusFailed {
		m.failedRuns++
	}
	return r
}

func (m *repairModel) step(run task.ID, name string) task.ID {
	return must(ops.FindStep(m.ctx, m.queue, run, name))
}

// read returns the content of a file that the steps write, or "" if there is none.
func (m *repairModel) read(name string) string {
	data, _ := os.ReadFile(filepath.Join(m.dir, name))
	return string(data)
}

// outcome checks the external resource, and returns the state of each step and the value of each element.
func (m *repairModel) outcome(run task.ID) map[string]string {
	if faults := m.read("faults"); faults != "" {
		m.t.Error(faults)
	}
	if _, err := os.Stat(filepath.Join(m.dir, "lock")); err == nil {
		m.t.Error("the lock has not been released")
	}
	all := make(map[string]string)
	for _, s := range must(m.queue.Steps(m.ctx, run)) {
		all[s.Name] = s.Task.State
	}
	for _, path := range must(filepath.Glob(filepath.Join(m.dir, "out-*"))) {
		all[filepath.Base(path)] = strings.TrimSpace(m.read(filepath.Base(path)))
	}
	return all
}

// Each flag of a whole workflow is still in effect after "mw resume --file", even if the file has another value.
func TestLongCorrectionKeepsEveryFlag(t *testing.T) {
	t.Parallel()
	c := newRepairCluster(t)
	done, failed := c.submit(fields{"tasks": fields{"a": "true"}}), c.submit(fields{"tasks": fields{"a": "false"}})
	values := map[string][2]string{ // of the flag and of the file
		"name": {"flag", "file"}, "secret": {"GIVEN=given", "GIVEN=other"}, "label": {"from=flag", "from=file"}, "unique": {"flag", "file"},
		"timeout": {"2h", "1h"}, "on-failure": {"echo flag", "echo file"}, "on-success": {"echo flag", "echo file"},
		"webhook": {c.webhook + "/flag", c.webhook + "/file"}, "after": {string(done)}, "after-any": {string(done)}, "after-failed": {string(failed)},
	}
	firstRunOnly := []string{"debounce", "max-delay", "successor", "at", "in"}
	omitted := append(firstRunOnly, option.Names(option.NoFlag)...)
	for _, name := range slices.DeleteFunc(slices.Clone(workflowFlags), func(name string) bool { return slices.Contains(omitted, name) }) {
		for _, inFile := range slices.Compact([]string{"", values[name][1]}) {
			file := fields{"tasks": fields{"a": "true", "b": fields{"after": "a", "run": "false"}}}
			if file[name] = inFile; inFile == "" {
				delete(file, name)
			}
			run := c.submit(file, "--"+name, values[name][0])
			c.wait(run)
			settings := func(id task.ID) string {
				w, step := c.spec(id), c.spec(must(ops.FindStep(c.ctx, c.queue, id, "b")))
				kept := task.Spec{
					Name: w.Name, Labels: step.Labels, Secrets: step.Secrets, WorkflowTimeout: w.WorkflowTimeout, Webhook: w.Webhook,
					OnFailure: w.OnFailure, OnSuccess: w.OnSuccess, After: w.After,
				}
				if name == "unique" {
					kept.Key = w.Key
				}
				return string(kept.Encode())
			}
			want, first := settings(run), must(ops.FindStep(c.ctx, c.queue, run, "a"))
			for range 2 {
				run = must(c.resume(run, retries.PlanRequest{File: c.correction(file, run)})).As.ID
				c.wait(run)
			}
			if got := settings(run); got != want || must(ops.FindStep(c.ctx, c.queue, run, "a")) != first {
				t.Errorf("--%s with %q in the file: got %s, want %s and a reused step", name, inFile, got, want)
			}
		}
	}

	file := fields{"tasks": fields{"a": "false"}}
	run := c.submit(file, "--secret", "GIVEN=given")
	c.wait(run)
	if _, err := c.resume(run, retries.PlanRequest{File: c.correction(file, failed)}); !errors.Is(err, submit.ErrNotAgain) {
		t.Errorf("a correction without the run's secret: got %v, want a refusal", err)
	}
}

func TestLongCorrectionAcceptsPastStartTime(t *testing.T) {
	t.Parallel()
	c := newRepairCluster(t)
	run := c.submit(fields{"tasks": fields{"a": "false"}})
	c.wait(run)
	file := c.correction(fields{"tasks": fields{"a": fields{"run": "true", "at": "2020-01-01T00:00:00Z"}}}, run)
	if r := c.wait(must(c.resume(run, retries.PlanRequest{File: file})).As.ID); r.Status != task.StatusDone {
		t.Errorf("the corrected run is %s: %s", r.Status, r.Last.Error)
	}
}
