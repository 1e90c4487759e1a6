package taskcmd

import (
	"fmt"
	"os"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// hookStateText describes the state of the hook that t triggered, or returns "" if there is none.
func hookStateText(t ops.Details) string {
	switch hook := t.HookDetails; {
	case hook == nil:
		return ""
	case hook.Group == ops.GroupFailed:
		return fmt.Sprintf("%s; see \"mw status %s\"", hook.Label, hook.ID.Short())
	case mainReason(*hook) != "":
		return hook.DisplayState + ": " + mainReason(*hook)
	default:
		return view.StateText(hook.Task, time.Now())
	}
}

// hookState returns the state of the hook that t triggered, or "" if there is none.
func hookState(t ops.Details) string {
	if t.HookDetails == nil {
		return ""
	}
	return t.HookDetails.State
}

// withHookFallback wraps the action of "mw logs". If a hook asks for the output of the task that
// triggered it but cannot access the cluster, the wrapper prints the copy that the worker provided.
// The command still fails, because that copy may be incomplete.
func withHookFallback(logs cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		err := logs(c)
		if err == nil || cmdline.ExitCode(err) != cmdline.ExitNoServer && cmdline.ExitCode(err) != cmdline.ExitDenied {
			return err
		}
		if id, invalid := task.ParseID(c.Args().First()); invalid != nil || string(id) != os.Getenv("MW_ENDED_ID") {
			return err
		}
		if saved, missing := os.ReadFile(os.Getenv("MW_ENDED_OUTPUT")); missing == nil {
			console.Notef("cannot access the cluster; printing $MW_ENDED_OUTPUT instead")
			_, _ = c.App.Writer.Write(saved)
		}
		return err
	}
}
