package taskcmd

import (
	"errors"
	"fmt"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/urfave/cli/v2"
)

// showStepValue implements "mw results --step".
func showStepValue(c *cli.Context) error {
	if c.String("step") == "" {
		return cmdline.Usagef(c, "--step needs the name of a step")
	}
	if hasFilters(c) || c.IsSet("output") || c.Bool("usage") {
		return cmdline.Usagef(c, "--step prints one value unchanged, so it cannot be combined with a filter, --output or --usage")
	}
	ids, client, err := openTasks(c, 1)
	if err != nil {
		return err
	}
	defer client.Close()
	id, err := chooseRun(c, client, ids[0])
	if err != nil {
		return err
	}
	e, err := ops.FindEntry(c.Context, client, id, c.String("step"))
	if err == nil && e.Masked { // A master of 1.6.0 would send the value.
		err = secret.MaskedError("the value of " + e.Label())
	}
	var value []byte
	if err == nil {
		value, err = client.JournalValue(c.Context, id, e.Key)
	}
	if errors.Is(err, journal.ErrNoValue) {
		printStoredError(c, e.Failure)
		return &cmdline.Failure{Err: err, Code: 1}
	}
	if err != nil {
		return err
	}
	_, err = c.App.Writer.Write(value)
	return err
}

// printStoredError prints the error of a step's last try, and the data that its library has stored with a final error.
func printStoredError(c *cli.Context, f journal.Failure) {
	w := console.EscapeOnTerminal(c.App.ErrWriter)
	if f.Error != "" {
		fmt.Fprintf(w, "error: %s\n", f.Error)
	}
	if f.Failed && f.Detail != "" {
		fmt.Fprintf(w, "detail: %s\n", f.Detail)
	}
}
