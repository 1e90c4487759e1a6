package daemon

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/worker"
	"github.com/urfave/cli/v2"
)

// DataFlag names the directory of a role's data, which the command uses as usage says.
func DataFlag(name, usage string) cli.Flag {
	return &cli.StringFlag{Name: "data", Usage: usage, DefaultText: filepath.Join("$MW_DATA", name)}
}

// DataDir is where this process keeps its data: --data, else its own folder
// below MW_DATA, which is by default mw below the user's state directory.
func DataDir(c *cli.Context, name string) (string, error) {
	if dir := c.String("data"); dir != "" {
		return filepath.Abs(dir)
	}
	base := os.Getenv("MW_DATA")
	if base == "" {
		state := os.Getenv("XDG_STATE_HOME")
		if home, err := os.UserHomeDir(); state == "" && err == nil {
			state = filepath.Join(home, ".local", "state")
		}
		if state == "" {
			return "", &cmdline.Failure{Err: errors.New("there is no home directory to keep data in"), Code: cmdline.ExitUsage, Hint: "say where with --data DIR"}
		}
		base = filepath.Join(state, "mw")
	}
	return filepath.Abs(filepath.Join(base, name))
}

// WorkerDir is where the worker keeps its data. Commands that run as another user run there, too, and cannot pass
// through root's home.
func WorkerDir(c *cli.Context, cfg worker.Config) (string, error) {
	if cfg.RunAs != "" && c.String("data") == "" && os.Getenv("MW_DATA") == "" {
		return "/var/lib/mw-worker-" + cfg.Name, nil
	}
	return DataDir(c, "worker-"+cfg.Name)
}
