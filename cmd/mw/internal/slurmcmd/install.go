package slurmcmd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/urfave/cli/v2"
)

func installCommand() *cli.Command {
	return &cli.Command{
		Name:      "install",
		Usage:     "create links with the names of Slurm's commands",
		UsageText: "mw slurm install DIR",
		Description: `Creates the directory if necessary, and symbolic links to this program in it.
If the directory has another program with one of the names, such as a real
sbatch, nothing is changed. To uninstall the links, delete them.

Example:
   mw slurm install ~/.local/bin`,
		Action: func(c *cli.Context) error {
			if c.NArg() != 1 || c.Args().First() == "" {
				return cmdline.Usagef(c, "install needs one directory")
			}
			return install(c, c.Args().First())
		},
	}
}

func install(c *cli.Context, dir string) error {
	self, err := executable()
	if err != nil {
		return err
	}
	for _, p := range programs() {
		if link := filepath.Join(dir, p.name); !isReplaceable(link, self) {
			return cmdline.WithHint(fmt.Errorf("%s exists and is not a link to mw", link), "choose another directory, and put it first on PATH")
		}
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, p := range programs() {
		link := filepath.Join(dir, p.name)
		if err := os.Remove(link); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := os.Symlink(self, link); err != nil {
			return err
		}
		fmt.Fprintln(c.App.Writer, link)
	}
	if found, _ := exec.LookPath("sbatch"); !isSameFile(found, self) {
		console.Notef("hint: to use these commands, put %s first on PATH", dir)
	}
	return nil
}

// executable returns the path of this program. It prefers the path on PATH, which survives an upgrade
// that replaces a versioned file.
func executable() (string, error) {
	self, err := os.Executable()
	if found, _ := exec.LookPath("mw"); err == nil && filepath.IsAbs(found) && isSameFile(found, self) {
		return found, nil
	}
	return self, err
}

// isReplaceable reports whether a path is free, or is a link to this or another copy of mw.
func isReplaceable(link, self string) bool {
	target, err := os.Readlink(link)
	return errors.Is(err, fs.ErrNotExist) || err == nil && (filepath.Base(target) == "mw" || isSameFile(link, self))
}

func isSameFile(a, b string) bool {
	first, err1 := os.Stat(a)
	second, err2 := os.Stat(b)
	return err1 == nil && err2 == nil && os.SameFile(first, second)
}
