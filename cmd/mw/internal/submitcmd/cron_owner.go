package submitcmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/urfave/cli/v2"
)

func anyOwnerFlag() cli.Flag {
	return &cli.BoolFlag{Name: "any-owner", Usage: "replace a schedule even if it belongs to another owner; with a token, only administrators can"}
}

// storingContext returns the context in which a command stores schedules.
func storingContext(c *cli.Context) context.Context {
	if c.Bool("any-owner") {
		return ops.WithAnyOwner(c.Context)
	}
	return c.Context
}

// checkOwner predicts whether a direct client may replace a schedule, so that a command with several schedules fails
// before its first change. The write repeats the check.
func checkOwner(c *cli.Context, stored ops.Schedule) error {
	if connect.Token(c.Context).Owner != "" {
		return nil
	}
	if err := ops.CheckScheduleOwner(storingContext(c), stored.Owner, caller.From(c.Context).Name); err != nil {
		return suggestAnyOwner(fmt.Errorf("schedule %s: %w", stored.Name, err))
	}
	return nil
}

// suggestAnyOwner adds the remedy and the exit code to [ops.ErrOtherOwner]. It returns any other error unchanged.
func suggestAnyOwner(err error) error {
	if !errors.Is(err, ops.ErrOtherOwner) {
		return err
	}
	return &cmdline.Failure{Err: fmt.Errorf("%w: pass --any-owner to replace it, or choose another name", err), Code: cmdline.ExitDenied}
}
