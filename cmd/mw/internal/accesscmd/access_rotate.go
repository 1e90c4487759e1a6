package accesscmd

import (
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/urfave/cli/v2"
)

func accessRotateCommand() *cli.Command {
	return &cli.Command{
		Name: "rotate", Usage: "rotate all keys, for example after an access file was lost", UsageText: "mw access rotate [flags]\n   mw access rotate --finish [flags]",
		Description: `Creates a new authority key and reissues every access file into a new directory.
Copy each file to its machine, replacing the old file. There is no downtime: old
and new files work together, and processes reload their files automatically.

When all machines have their new files, run --finish. It issues a second set of
files that no longer trust the old key. Copy these as well, to the servers
first. Lost or stolen files are then useless.

Examples:
   mw access rotate --without laptop7
   mw access rotate --finish`,
		Flags: append([]cli.Flag{
			&cli.BoolFlag{Name: "finish", Usage: "finish the rotation: stop trusting access files that were issued before the rotation"},
		}, renewFlags("./rotated, or ./finished with --finish")...),
		Action: cmdline.WithoutArguments(func(c *cli.Context) error {
			if c.Bool("finish") {
				return finishRotation(c)
			}
			digest := false
			err := renewAccess(c, "rotated", func(a *access.Authority) error {
				digest = a.Identity == access.Digest
				if a.Rotating() {
					return &cmdline.Failure{Err: a.Rotate(), Code: cmdline.ExitUsage, Hint: `finish it with "mw access rotate --finish", or reissue this round's files with "mw access renew"`}
				}
				return a.Rotate()
			})
			switch {
			case err != nil:
				return err
			case digest:
				// The hint includes --authority, because this machine's own access file may still
				// have the old passwords.
				path, _ := authorityPath(c)
				console.Notef("next: run mw access enforce --authority %s to enable the new passwords; then copy each file to its machine", path)
			default:
				console.Notef("next: copy each file to its machine, replacing the old file")
			}
			console.Notef("then: mw access rotate --finish")
			return nil
		}),
	}
}

// finishRotation ends a rotation. With certificates, it issues files that do not trust the old CA
// key. With passwords, it only updates the authority, and a later "mw access enforce" revokes the
// old passwords.
func finishRotation(c *cli.Context) error {
	finish := func(a *access.Authority) error {
		if !a.Rotating() {
			return &cmdline.Failure{Err: a.Finish(), Code: cmdline.ExitUsage, Hint: `start a rotation with "mw access rotate"`}
		}
		return a.Finish()
	}
	path, err := authorityPath(c)
	if err != nil {
		return err
	}
	a, err := access.OpenAuthority(path)
	if err != nil {
		return noAuthority(path, err)
	}
	if a.Identity == access.Digest {
		if err := access.Update(path, finish); err != nil {
			return err
		}
		console.Notef("next: run mw access enforce --authority %s to revoke the old passwords", path)
		return nil
	}
	if err := renewAccess(c, "finished", finish); err != nil {
		return err
	}
	console.Notef("next: copy each file to its machine, to the servers first")
	return nil
}
