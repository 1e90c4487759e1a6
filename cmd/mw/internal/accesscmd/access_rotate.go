package accesscmd

import (
	"github.com/mwqueue/mw/access"
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/urfave/cli/v2"
)

func accessRotateCommand() *cli.Command {
	return &cli.Command{
		Name: "rotate", Usage: "replace all keys, as after the loss of a file", UsageText: "mw access rotate [flags]\n   mw access rotate --finish [flags]",
		Description: `Makes a new key for the authority, and a new file for each machine that has one,
in a new directory. Copy each to its machine, in the place of the old one.
Nothing stops meanwhile: old and new files work beside each other, and processes
take a new file without a restart.

Once all machines have theirs, --finish makes files that refuse the old ones.
Copy these, too, servers first: what was lost or stolen is worth nothing then.

Examples:
   mw access rotate --without laptop7
   mw access rotate --finish`,
		Flags: append([]cli.Flag{
			&cli.BoolFlag{Name: "finish", Usage: "the second round: refuse the files from before the first"},
		}, renewFlags("rotated, or finished")...),
		Action: func(c *cli.Context) error {
			if err := cmdline.NoArguments(c); err != nil {
				return err
			}
			if c.Bool("finish") {
				return finishRotation(c)
			}
			digest := false
			err := renewAccess(c, "rotated", func(a *access.Authority) error {
				digest = a.Identity == access.Digest
				if a.Rotating() {
					return &cmdline.Failure{Err: a.Rotate(), Code: cmdline.ExitUsage, Hint: `"mw access rotate --finish" ends that; "mw access renew" makes the files of this round again`}
				}
				return a.Rotate()
			})
			switch {
			case err != nil:
				return err
			case digest:
				path, _ := authorityPath(c) // named, as a server's access file here may have the passwords of before
				console.Notef("next: mw access enforce --authority %s, so that the service knows the new passwords; then copy each file to its machine", path)
			default:
				console.Notef("next: copy each to its machine, in the place of the old one")
			}
			console.Notef("then: mw access rotate --finish")
			return nil
		},
	}
}

// finishRotation makes files that refuse those from before the rotation. Passwords are refused by the service.
func finishRotation(c *cli.Context) error {
	finish := func(a *access.Authority) error {
		if !a.Rotating() {
			return &cmdline.Failure{Err: a.Finish(), Code: cmdline.ExitUsage, Hint: `"mw access rotate" begins`}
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
		console.Notef("next: mw access enforce --authority %s, which ends the old passwords", path)
		return nil
	}
	if err := renewAccess(c, "finished", finish); err != nil {
		return err
	}
	console.Notef("next: copy each to its machine, servers first")
	return nil
}
