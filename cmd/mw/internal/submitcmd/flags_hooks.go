package submitcmd

import (
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// readHooks validates the hook flags and stores them in spec.
func readHooks(c *cli.Context, spec *task.Spec) error {
	for name, hook := range map[string]**task.Spec{"on-failure": &spec.OnFailure, "on-success": &spec.OnSuccess} {
		if !c.IsSet(name) {
			continue
		}
		*hook = &task.Spec{Shell: c.String(name)}
		escapeInvalidUTF8(*hook)
		if err := (*hook).Validate(); err != nil {
			return cmdline.Usagef(c, "--%s: %v", name, err)
		}
	}
	return nil
}
