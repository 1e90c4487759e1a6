package submitcmd

import (
	"errors"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// parseDependencies parses the dependency flags.
func parseDependencies(c *cli.Context) (all []ops.Dependency, err error) {
	in, _ := readOptions(c, func(o option.Option) bool { return o.Type == option.Tasks }) // Decoding a list cannot fail.
	existing, _, err := option.ParseDependencies(in, nil)
	for _, d := range existing {
		all = append(all, ops.Dependency{After: d.After, Key: d.Key, Source: d.Source})
	}
	return all, cmdline.AsUsage(c, err)
}

// resolveDependencies resolves the dependency flags to task IDs and stores them in spec.
func resolveDependencies(c *cli.Context, client ops.Queue, spec *task.Spec) error {
	all, err := parseDependencies(c)
	if err != nil || len(all) == 0 {
		return err
	}
	spec.After, err = client.ResolveDependencies(c.Context, all)
	if _, invalid := errors.AsType[ops.InvalidError](err); invalid {
		return cmdline.Usagef(c, "%v", err)
	}
	return err
}
