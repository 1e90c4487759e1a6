package soak

import (
	"fmt"
	"os"
	"slices"
)

// repairWorkflow resumes a workflow in which one element of a fan-out failed. Only that element and its
// dependent may run in the new run.
func (u *user) repairWorkflow() {
	fixed := u.mark() + ".fixed"
	record := func(name string) string { return fmt.Sprintf("echo %s:$MW_TASK_ID >> %s", name, u.mark()) }
	id := u.submit(object{"tasks": object{
		"split": object{"run": record("split") + `; printf '%s\n' 1 2 3 > $MW_RESULT`},
		"copy": object{
			"script":    fmt.Sprintf("test $1 != 2 -o -e %s\n%s\necho $1 > $MW_RESULT", fixed, record("copy$1")),
			"each-from": "split",
		},
		"join": object{"run": "cat $MW_STEPS/copy/* | paste -sd+ >> " + u.mark(), "after": "copy"},
	}})
	u.await(id, "failed")
	u.until(func() error { return os.WriteFile(fixed, nil, 0o600) })
	// The command fails while a run is unfinished, and prints no ID once the newest run has succeeded.
	for run := u.cliWithToken("resume", id); run != ""; run = u.cliWithToken("resume", id) {
		u.await(run, "done")
	}
	if lines := u.awaitMark(); len(lines) != 5 || !slices.Contains(lines, "1+2+3") {
		u.failf("the runs of %s recorded %v, want one task per step or element, and 1+2+3", id, lines)
	}
}

// stepRules runs a workflow with an allowed failure, two conditions and a cleanup step.
func (u *user) stepRules() {
	record := func(name string) string { return "echo " + name + " >> " + u.mark() }
	id := u.submit(object{"tasks": object{
		"lint":  object{"run": "exit 1", "allow-failure": true},
		"count": object{"run": "echo 1200 > $MW_RESULT", "after": "lint"},
		"full":  object{"run": record("full"), "after": "count", "if": "int(steps.count.result) > 1000"},
		"delta": object{"run": record("delta"), "after": "count", "if": "int(steps.count.result) <= 1000"},
		"clean": object{"run": record("clean"), "finally": true},
	}})
	u.await(id, "done")
	if ran := u.awaitMark(); !slices.Equal(ran, []string{"clean", "full"}) {
		u.failf("%s ran the steps %v, want clean and full", id, ran)
	}
}
