package submitcmd

import (
	"os"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// checkOrderDeadlock refuses a foreground submit with the order key of the enclosing task.
func checkOrderDeadlock(c *cli.Context, client ops.Queue, spec task.Spec) error {
	id := task.ID(os.Getenv("MW_TASK_ID"))
	if _, isInTask := id.Seq(); !isInTask || spec.OrderKey == "" || c.Bool("detach") {
		return nil
	}
	owner := connect.Token(c.Context).Owner
	if owner == "" {
		owner = caller.From(c.Context).Owner(spec.Owner)
	}
	found, err := client.Lookup(c.Context, []task.ID{id})
	for _, t := range found {
		if t.Ended.IsZero() && t.Owner == owner && t.Spec.OrderKey == spec.OrderKey {
			return cmdline.Usagef(c, "this task holds the order key %q, so waiting for a child with that key would deadlock; "+
				"add --detach, or use another key", spec.OrderKey)
		}
	}
	return err
}
