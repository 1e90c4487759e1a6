package servercmd

import (
	"fmt"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/internal/records/restorepause"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/urfave/cli/v2"
)

// SkipIDsFlag returns the --skip-ids flag. The exception describes when its default is 0.
func SkipIDsFlag(exception string) cli.Flag {
	return &cli.IntFlag{
		Name: "skip-ids", Usage: "skip `N` task IDs; use more than were issued since the backup",
		DefaultText: "10000000 plus 1000 per second since the backup; " + exception,
	}
}

// CheckSkipIDs returns a usage error if --skip-ids is out of range.
func CheckSkipIDs(c *cli.Context) error {
	if n := c.Int("skip-ids"); n < 0 || n > maxSkip {
		return cmdline.Usagef(c, "--skip-ids must be between 0 and %d", maxSkip)
	}
	return nil
}

// IDsToSkip returns the value of --skip-ids, or its default for the backup.
func IDsToSkip(c *cli.Context, b *zkserver.Backup, mayLackWrites bool) int {
	if c.IsSet("skip-ids") || !mayLackWrites {
		return c.Int("skip-ids")
	}
	return defaultSkip(time.Since(b.Time))
}

// PausedFlag returns the --paused flag. The exception describes when a restore does not pause by default.
func PausedFlag(exception string) cli.Flag {
	return &cli.BoolFlag{
		Name: "paused", Usage: "pause all queues and schedules, so that you can cancel tasks that must not run again",
		Value: true, DefaultText: "true" + exception,
	}
}

// A QueueChange lists what a restore changes in each cluster of a tree that may lack the latest writes.
type QueueChange struct {
	Skip          int  // the number of task IDs to skip
	Pause         bool // whether to pause the queues and schedules
	KeepsSessions bool // the workers stay registered
}

// PrepareQueues is like [editQueues] for a backup's tree, but leaves warnings about credentials to the caller.
func PrepareQueues(b *zkserver.Backup, change QueueChange) (report string, err error) {
	b.Tree, report, err = applyRestore(newQueueEditor(b.Tree, b.Zxid), change)
	return report, err
}

// editQueues applies a change, and suspends the garbage collection of blobs. It returns the new tree and a report for
// the user.
func editQueues(t *tree.Tree, zxid int64, change QueueChange) (*tree.Tree, string, error) {
	e := newQueueEditor(t, zxid)
	t, report, err := applyRestore(e, change)
	warn := func(path, command, kind string, names []string) {
		if len(names) > 0 {
			report += fmt.Sprintf("%s: warning: later revocations are lost; repeat any %q of these %s, which are valid again: %s\n",
				path, command, kind, strings.Join(names, ", "))
		}
	}
	for _, c := range e.Clusters() {
		warn(c.root+task.TokensPath, "mw token revoke", "tokens and sign-ins", e.Tokens(c))
	}
	if e.exists(enroll.Path) {
		warn(enroll.Path, "mw cluster token revoke", "join tokens", e.JoinTokens())
		report += enroll.Path + ": warning: later joins and removals of hosts are lost; \"mw cluster restore\" lists and keeps them\n"
	}
	return t, report, err
}

func applyRestore(e *queueEditor, change QueueChange) (*tree.Tree, string, error) {
	var report strings.Builder
	for _, c := range e.Clusters() {
		if change.Skip > 0 {
			e.Skip(c, uint32(change.Skip))
			report.WriteString(describeCounter(c))
		}
		if e.MarkRestored(c) {
			fmt.Fprintf(&report, "%s: no blobs are deleted until you run \"mw store adopt\"; do not run it in a drill\n", c.Tasks)
		}
		if !change.Pause || !e.Pause(c) {
			continue
		}
		if !change.KeepsSessions {
			e.EndLeases(c)
		}
		fmt.Fprintf(&report, "%s: all queues and schedules are paused; cancel the tasks that must not run again, and then run %q\n",
			c.Tasks, restorepause.Remedy)
	}
	t, err := e.Tree()
	return t, report.String(), err
}

func describeCounter(c *storedCluster) string {
	return fmt.Sprintf("%s: the next task is %s\n", c.Tasks, c.Next.TaskID().Short())
}
