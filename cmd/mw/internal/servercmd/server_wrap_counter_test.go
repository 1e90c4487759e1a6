package servercmd

import (
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/apache"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/urfave/cli/v2"
)

func TestWrapCounter(t *testing.T) {
	for _, tt := range []struct{ before, after task.Seq }{
		{5, 0}, {1 << 28, 1 << 31}, {1<<31 - 2, 1 << 31}, {1<<31 - 1, 1<<31 + 10_000_000}, {1<<31 + 5, 0},
	} {
		var records []tree.Record
		for _, path := range strings.Fields("/batch /batch/tasks /batch/assign /other /other/tasks") {
			acl := []tree.ACL{{Perms: tree.PermAll, Scheme: "world", ID: "anyone"}}
			records = append(records, tree.Record{Path: path, ACL: acl, Creates: int32(tt.before)})
		}
		before, err := tree.Load(1, slices.Values(records))
		if err != nil {
			t.Fatal(err)
		}
		from, to := t.TempDir(), filepath.Join(t.TempDir(), "new")
		if _, err := apache.Write(from, apache.FromTree(before, 1)); err != nil {
			t.Fatal(err)
		}
		app := &cli.App{Writer: io.Discard, Commands: []*cli.Command{serverWrapCounterCommand()}}
		err = app.Run([]string{"mw", "wrap-counter", from, to})
		if tt.after == 0 {
			if err == nil || !strings.Contains(err.Error(), "nothing to do") {
				t.Errorf("from %d: %v, want a refusal", tt.before, err)
			}
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		state, err := apache.Read(to, "")
		if err != nil {
			t.Fatal(err)
		}
		tasks := state.Znodes["/batch/tasks"]
		if got := task.NextTaskSeq(tasks.Data, 2*tasks.Creates, 0); got != tt.after || task.Seq(tasks.Creates) != tt.after {
			t.Errorf("from %d: the counter is %d and clients compute %d, want %d", tt.before, tasks.Creates, got, tt.after)
		}
		if got := task.Seq(state.Znodes["/other/tasks"].Creates); got != tt.before {
			t.Errorf("another program's counter changed from %d to %d", tt.before, got)
		}
	}
}
