package soak

import (
	"fmt"
	"os"
	"slices"
)

// fixed returns the path of the file that [user.repair] creates.
func (u *user) fixed() string { return u.mark() + ".fixed" }

// repair waits for a task to fail, removes the cause, and resumes the task.
func (u *user) repair(id string) {
	u.await(id, "failed")
	u.until(func() error { return os.WriteFile(u.fixed(), nil, 0o600) })
	// The command fails while a run is unfinished, and prints no ID once the newest run has succeeded.
	for run := u.cliWithToken("resume", id); run != ""; run = u.cliWithToken("resume", id) {
		u.await(run, "done")
	}
}

// repairWorkflow resumes a workflow in which one element of a fan-out failed. Only that element and its
// dependent may run in the new run.
func (u *user) repairWorkflow() {
	record := func(name string) string { return fmt.Sprintf("echo %s:$MW_TASK_ID >> %s", name, u.mark()) }
	id := u.submit(object{"tasks": object{
		"split": object{"run": record("split") + `; printf '%s\n' 1 2 3 > $MW_RESULT`},
		"copy": object{
			"run":       fmt.Sprintf("test $MW_ITEM != 2 -o -e %s\n%s\necho $MW_ITEM > $MW_RESULT", u.fixed(), record("copy$MW_ITEM")),
			"each-from": "split",
		},
		"join": object{"run": "cat $MW_STEPS/copy/* | paste -sd+ >> " + u.mark(), "after": "copy"},
	}})
	u.repair(id)
	if lines := u.awaitMark(); len(lines) != 5 || !slices.Contains(lines, "1+2+3") {
		u.failf("the runs of %s recorded %v, want one task per step or element, and 1+2+3", id, lines)
	}
}

// repairChain resumes a chain whose last step needs a file of its first step.
func (u *user) repairChain() {
	id := u.submit(object{"tasks": object{
		"build": object{"run": "echo " + u.key + " > kept; echo x > removed", "outputs": "*"},
		"check": object{"run": "rm removed && test -e " + u.fixed(), "after": "build", "inherit-files": true, "outputs": "*"},
		"ship":  object{"run": "cat * >> " + u.mark(), "after": "check", "inherit-files": true},
	}})
	u.repair(id)
	if lines := u.awaitMark(); !slices.Equal(lines, []string{u.key}) {
		u.failf("the last step of %s read %v, want %s", id, lines, u.key)
	}
}

// repairDurable resumes a durable function that blocks its order key. Its step must keep its result, and the
// next task of the key must start only after the repair.
func (u *user) repairDurable() {
	end := u.mark() + ".end"
	run := fmt.Sprintf("mw step charge -- printenv MW_FENCE >> %s && test -e %s && touch %s", u.mark(), u.fixed(), end)
	id := u.submit(object{"run": run, "order-key": u.key})
	next := u.submit(object{"run": "test -e " + end, "order-key": u.key})
	u.repair(id)
	u.await(next, "done")
	if charges := u.awaitMark(); len(charges) != 1 {
		u.failf("a step of %s returned %v", id, charges)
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
