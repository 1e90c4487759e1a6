package servercmd

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/zkserver"
	"github.com/urfave/cli/v2"
)

func serverBackupCommand() *cli.Command {
	return &cli.Command{
		Name:      "backup",
		Usage:     "back up a running or stopped server to a file",
		UsageText: "mw server backup [--data DIR] FILE",
		Description: `Backs up the local server whose data is in --data. Run this command as the user
that runs the server. In an ensemble, any running member gives a current backup;
a stopped member gives the state on its disk.

FILE must not exist; - writes to stdout. The backup is a consistent snapshot of
the znodes and sessions. It is verified before it is renamed to FILE.

Examples:
   mw server backup /backup/mw-$(date +%F)
   mw server backup - | ssh vault 'cat > mw.backup'`,
		Flags: append([]cli.Flag{cmdline.DataFlag("server", "read the data in `DIR`")}, cmdline.LogFlags()...),
		Action: func(c *cli.Context) error {
			file, dir, err := argumentAndData(c, "FILE")
			if err != nil {
				return err
			}
			if file == "-" {
				return withDataHint(c, backUp(c, dir, c.App.Writer))
			}
			var b *zkserver.Backup
			err = writeAtomically(file, func(f *os.File) error {
				if err := backUp(c, dir, f); err != nil {
					return err
				}
				if _, err := f.Seek(0, io.SeekStart); err != nil {
					return err
				}
				b, err = zkserver.ReadBackup(f)
				return err
			})
			if err != nil {
				return withDataHint(c, err)
			}
			_, err = fmt.Fprintf(c.App.Writer, "%s: %s\n", file, describe(b))
			return err
		},
	}
}

// withDataHint adds a hint about --data if the default data directory does not exist.
func withDataHint(c *cli.Context, err error) error {
	if errors.Is(err, fs.ErrNotExist) && !c.IsSet("data") {
		return cmdline.WithHint(err, `pass the directory that "mw server" uses with --data`)
	}
	return err
}

// backUp requests a backup from the server that is running on dir. If no server is running, it
// reads the directory directly.
func backUp(c *cli.Context, dir string, w io.Writer) error {
	if err := zkserver.BackupRunning(c.Context, dir, w); !errors.Is(err, zkserver.ErrNoControl) {
		return err
	}
	if err := zkserver.BackupDir(c.Context, dir, w); err != nil {
		return err
	}
	// This read serves only the warning. The backup is valid even if the read fails, for example
	// because a server has just started.
	if end, err := zkserver.ReadLogEnd(dir); err == nil && end.Member {
		fmt.Fprintf(c.App.ErrWriter, "mw: warning: this member is stopped, and its log ends in term %d at entry %d: "+
			"a member with a higher term, or the same term and a higher entry, may have later writes\n", end.Term, end.Index)
	}
	return nil
}

func describe(b *zkserver.Backup) string {
	return fmt.Sprintf("%d znodes, %d sessions, zxid %#x", b.Tree.Len(), b.Sessions(), b.Zxid)
}

// writeAtomically creates a file that is either complete and durable, or absent. It fails if the
// file exists.
func writeAtomically(name string, fill func(*os.File) error) error {
	if _, err := os.Lstat(name); err == nil {
		return fmt.Errorf("%s already exists", name)
	}
	// Use a random name, so that a leftover temporary file cannot block the next backup.
	f, err := os.CreateTemp(filepath.Dir(name), "."+filepath.Base(name)+".part-*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	if err := errors.Join(fill(f), f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := renameNoReplace(f.Name(), name, os.Link); err != nil {
		return err
	}
	return filetree.SyncDir(filepath.Dir(name))
}

// renameNoReplace gives a file its final name without overwriting an existing file. It normally
// uses a hard link. If the file system has no hard links, it creates the target with O_EXCL and
// then renames the file over the target.
func renameNoReplace(from, name string, link func(from, name string) error) error {
	err := link(from, name)
	if err == nil {
		return nil
	}
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s already exists", name)
	}
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s already exists", name)
	}
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		return err
	}
	if err := os.Rename(from, name); err != nil {
		return errors.Join(err, os.Remove(name))
	}
	return nil
}

// argumentAndData returns the command's single argument and the server's data directory.
func argumentAndData(c *cli.Context, name string) (arg, dir string, err error) {
	if arg, err = oneArgument(c, name); err != nil {
		return "", "", err
	}
	dir, err = cmdline.DataDir(c, "server")
	return arg, dir, err
}

// oneArgument returns the command's single argument. The name parameter is what the error message
// calls the argument.
func oneArgument(c *cli.Context, name string) (string, error) {
	if c.NArg() != 1 {
		return "", cmdline.Usagef(c, "%s takes one %s, got %d arguments", c.Command.Name, name, c.NArg())
	}
	return c.Args().First(), nil
}
