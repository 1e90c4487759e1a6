package cmdline

import (
	"fmt"
	"strconv"

	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// WaitIfFull is the name of the flag that [WaitIfFullFlag] returns.
const WaitIfFull = "wait-if-full"

// WaitIfFullFlag returns the flag that makes a submit wait while a limit on waiting tasks is reached.
func WaitIfFullFlag() cli.Flag {
	return &cli.BoolFlag{Name: WaitIfFull, Usage: "if too many tasks are waiting, wait for room instead of exiting 73"}
}

// SizeFlag returns the value of a flag that holds a number of bytes or a size such as 512M.
func SizeFlag(c *cli.Context, name string) (int64, error) {
	text := c.String(name)
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		n, err = option.ParseAmount(task.Memory, text)
	}
	if err != nil || n < 0 {
		return 0, Usagef(c, "--%s is %q, want a number of bytes or a size such as 512M or 8G", name, text)
	}
	return n, nil
}

// fullHint returns the remedies for a submit that exceeds a limit on waiting tasks.
func fullHint(e *submit.FullError) string {
	if scope := (limits.Scope{Kind: e.Scope}); scope.Remedy() != "" { // The error includes that remedy.
		return `"mw doctor" shows the usage of the memory budget`
	}
	command := "mw master --max-waiting"
	if e.Scope != limits.KindCluster {
		command = "mw " + e.Scope + " set " + e.Name + " --max-waiting"
	}
	if e.Bytes {
		command += "-bytes"
	}
	if e.Wanted > e.Limit {
		return fmt.Sprintf("submit less at a time, or raise the limit with %q", command)
	}
	return fmt.Sprintf("pass --wait-if-full to wait for room, cancel tasks, or raise the limit with %q", command)
}
