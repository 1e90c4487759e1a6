package submitcmd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// submitArray submits an array of three elements that uploads the given path.
func (c *repairCluster) submitArray(input, line string) (id task.ID) {
	parsing.Lock()
	defer parsing.Unlock()
	args := []string{"--array", "1-3", "--input", input, line}
	must(0, runAction(SubmitCommand(), args, func(command *cli.Context) error {
		command.Context = c.ctx
		spec := must(ParseSpec(command, append([]string{"mw", "submit"}, args...)))
		elements := must(readArray(command, &spec))
		must(0, uploadInputs(command, c.queue, &spec, elements))
		id = must(c.queue.SubmitArray(c.ctx, spec, elements)).ID
		return nil
	}))
	return id
}

// resumeWithFiles is like resume, but compares the local files as the mw command does.
func (c *repairCluster) resumeWithFiles(id task.ID, how retries.PlanRequest) (result ops.Rerun, refusal error) {
	parsing.Lock()
	defer parsing.Unlock()
	must(0, runAction(SubmitCommand(), nil, func(command *cli.Context) error {
		command.Context = c.ctx
		return WithLocalInputs(command, c.queue, how, ops.Selection{}, func(how retries.PlanRequest) error {
			return c.queue.Repair(c.ctx, []task.ID{id}, how, func(r ops.Rerun, err error) { result, refusal = r, err })
		})
	}))
	return result, refusal
}

func TestLongLaterRepairsKeepReplacedInputs(t *testing.T) {
	c := newRepairCluster(t)
	c.ctx = caller.With(c.ctx, caller.Identity{Name: "ann", Verified: true})
	t.Chdir(t.TempDir())
	ledger, current := filepath.Join(t.TempDir(), "ledger"), retries.PlanRequest{Current: true}
	write := func(file, version, test string) {
		must(0, os.WriteFile(file, fmt.Appendf(nil, "echo %s$1 >> '%s'; %s", version, ledger, test), 0o600))
	}
	wantRuns := func(id task.ID, want string) {
		t.Helper()
		c.wait(id)
		ran := slices.Sorted(strings.FieldsSeq(string(must(os.ReadFile(ledger)))))
		must(0, os.Remove(ledger))
		if got := strings.Join(ran, " "); got != want {
			t.Fatalf("%s ran %q, want %q", id, got, want)
		}
	}

	// Each repair corrects the file of one element.
	write("1.sh", "old", "true")
	write("2.sh", "old", "false")
	write("3.sh", "old", "false")
	id := c.submitArray("{}.sh", "sh {}.sh {}")
	wantRuns(id, "old1 old2 old3")
	write("2.sh", "new", "true")
	wantRuns(must(c.resumeWithFiles(id, current)).As.ID, "new2 old3")
	wantRuns(must(c.resumeWithFiles(id, retries.PlanRequest{})).As.ID, "old3")
	write("3.sh", "new", "true")
	wantRuns(must(c.resumeWithFiles(id, current)).As.ID, "new3")

	// The corrected shared file fails in another element.
	write("all.sh", "old", "test $1 != 2")
	id = c.submitArray("all.sh", "sh all.sh {}")
	wantRuns(id, "old1 old2 old3")
	write("all.sh", "new", "test $1 != 3")
	wantRuns(must(c.resumeWithFiles(id, current)).As.ID, "new1 new2 new3")
	wantRuns(must(c.resumeWithFiles(id, retries.PlanRequest{})).As.ID, "new3")
	wantRuns(must(c.resume(id, retries.PlanRequest{})).As.ID, "new3") // as a library does
}

func TestLongRepairUploadsNothingForAnotherOwner(t *testing.T) {
	c := newRepairCluster(t)
	t.Chdir(t.TempDir())
	must(0, os.WriteFile("run.sh", []byte("false"), 0o600))
	c.ctx = caller.With(c.ctx, caller.Identity{Name: "ann"})
	id := c.submitArray("run.sh", "sh run.sh {}")
	c.wait(id)

	const private = "# a file of bob"
	must(0, os.WriteFile("run.sh", []byte(private), 0o600))
	c.ctx = caller.With(c.ctx, caller.Identity{Name: "bob"})
	if _, err := c.resumeWithFiles(id, retries.PlanRequest{}); !errors.Is(err, submit.ErrDefinitionChanged) {
		t.Errorf("a repair without a choice: %v, want a refusal", err)
	}
	if _, err := c.resumeWithFiles(id, retries.PlanRequest{Current: true}); err == nil || !strings.Contains(err.Error(), "only its owner") {
		t.Errorf("a repair with the present files: %v, want a refusal", err)
	}
	must(0, filepath.WalkDir(c.store, func(path string, _ os.DirEntry, _ error) error {
		if content, _ := os.ReadFile(path); strings.Contains(string(content), private) {
			t.Errorf("the file was uploaded to %s", path)
		}
		return nil
	}))
}
