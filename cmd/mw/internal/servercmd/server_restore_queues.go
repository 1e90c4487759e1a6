package servercmd

import (
	"fmt"
	"strings"

	"github.com/mwqueue/mw/internal/restore"
	"github.com/mwqueue/mw/zkserver/tree"
)

// editQueues prepares a tree that may lack the latest writes. It skips the given number of task
// IDs in every cluster, and pauses all queues if pause is true. It returns the new tree and a report
// for the user.
func editQueues(t *tree.Tree, zxid int64, skip int, pause bool) (*tree.Tree, string, error) {
	e := restore.NewEditor(t, zxid)
	var report strings.Builder
	for _, c := range e.Clusters() {
		if skip > 0 {
			e.Skip(c, uint32(skip))
			report.WriteString(describeCounter(c))
		}
		if !pause {
			continue
		}
		paused, err := e.Pause(c)
		if err != nil {
			return nil, "", err
		}
		for _, name := range paused {
			fmt.Fprintf(&report, "%s: paused the queue %s; \"mw queue resume %[2]s\" resumes it\n", c.Tasks, name)
		}
	}
	t, err := e.Tree()
	return t, report.String(), err
}

func describeCounter(c *restore.Cluster) string {
	return fmt.Sprintf("%s: the next task is %s\n", c.Tasks, c.Next.TaskID().Short())
}
