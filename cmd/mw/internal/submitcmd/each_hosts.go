package submitcmd

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// selectsHosts reports whether the command line names the machines to use.
func selectsHosts(c *cli.Context) bool {
	return len(c.StringSlice("sshlogin"))+len(c.StringSlice("sshloginfile")) > 0
}

// applyHosts restricts the task to the workers on the machines of --sshlogin and --sshloginfile.
func applyHosts(c *cli.Context, spec *task.Spec) error {
	if !selectsHosts(c) {
		return nil
	}
	lists := c.StringSlice("sshlogin")
	for _, name := range c.StringSlice("sshloginfile") {
		text, err := readLoginFile(name)
		if err != nil {
			return cmdline.Usagef(c, "--sshloginfile: %v", err)
		}
		lists = append(lists, text)
	}
	local, _ := os.Hostname() // ParseLogins rejects an empty name
	logins, err := option.ParseLogins(strings.Join(lists, "\n"), local)
	if err != nil {
		return cmdline.Usagef(c, "--sshlogin or --sshloginfile: %v", err)
	}
	spec.Constraint = notation.AllConstraints(spec.Constraint, notation.AnyNode(logins.Hosts))
	if len(spec.Constraint) > notation.MaxConstraintLength {
		return cmdline.Usagef(c, "the list of %d hosts is too long: give their workers a label, and select it with --on", len(logins.Hosts))
	}
	if logins.Ignored != "" {
		console.Notef("warning: only the host name of %.60q is used, because mw sends commands to workers instead of using ssh", logins.Ignored)
	}
	if spec.Dir == "" && scratchFlag(c) == "" && !c.IsSet("handler") {
		console.Notef("warning: GNU parallel would run remote commands in the home directory, but mw uses the current directory; choose with --workdir")
	}
	return nil
}

func readLoginFile(name string) (string, error) {
	const maxSize = 4 << 20
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxSize+1))
	if len(data) > maxSize {
		return "", fmt.Errorf("%s is larger than 4 MiB", name)
	}
	return strings.TrimPrefix(string(data), "\ufeff"), err
}
