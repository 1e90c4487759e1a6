package cmdline

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/mwqueue/mw/worker"
	"github.com/urfave/cli/v2"
)

// DataFlag returns a command's --data flag. The default directory is the subdirectory of $MW_DATA
// with the given name.
func DataFlag(name, usage string) cli.Flag {
	return &cli.StringFlag{Name: "data", Usage: usage, DefaultText: filepath.Join("$MW_DATA", name)}
}

// DataDir returns the process's data directory. That is the value of --data if it is set, and
// otherwise the subdirectory of $MW_DATA with the given name. MW_DATA defaults to "mw" in the
// user's XDG state directory.
func DataDir(c *cli.Context, name string) (string, error) {
	if dir := c.String("data"); dir != "" {
		return filepath.Abs(dir)
	}
	base := StateDir()
	if base == "" {
		return "", &Failure{Err: errors.New("cannot choose a data directory, because there is no home directory"), Code: ExitUsage, Hint: "set one with --data DIR"}
	}
	return filepath.Abs(filepath.Join(base, name))
}

// WorkerDir returns the worker's data directory. With --run-as, the default is under /var/lib
// instead of root's home directory. Commands run inside the data directory as another user, who
// cannot enter root's home directory.
func WorkerDir(c *cli.Context, cfg worker.Config) (string, error) {
	if (cfg.RunAs != "" || cfg.RunAsOwner) && c.String("data") == "" && os.Getenv("MW_DATA") == "" {
		return "/var/lib/mw-worker-" + cfg.Name, nil
	}
	return DataDir(c, "worker-"+cfg.Name)
}
