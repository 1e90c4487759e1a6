package accesscmd

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/urfave/cli/v2"
)

func accessShowCommand() *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "show an access file's role, servers and expiry", UsageText: "mw access show [--ca] [FILE]",
		Description: "Without FILE, shows this machine's access file. Secrets are never printed.\n\nExample:\n   mw access show w1.access",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "ca", Usage: "print the authority's certificate, with which clients verify the HTTP API"},
			cmdline.AccessFlag(), cmdline.OutputFlag(),
		},
		Action: showAccess,
	}
}

// accessJSON is the JSON form of an access file. Do not rename or remove fields that have been
// released.
type accessJSON struct {
	File     string    `json:"file"`
	Role     string    `json:"role"`
	Name     string    `json:"name"`
	Servers  string    `json:"servers"`
	Identity string    `json:"identity"`       // x509 or digest
	Until    time.Time `json:"until,omitzero"` // omitted if the file never expires
}

func showAccess(c *cli.Context) error {
	if c.NArg() > 1 {
		return cmdline.Usagef(c, "show takes one file, got an extra argument %q", c.Args().Get(1))
	}
	if err := cmdline.CheckOutput(c); err != nil {
		return err
	}
	path, file, err := connect.AccessFile(c)
	if named := c.Args().First(); named != "" {
		path = named
		file, err = access.Read(named)
	}
	if err != nil {
		return err
	}
	if file == nil {
		return &cmdline.Failure{Err: errors.New("this machine has no access file"), Code: cmdline.ExitFailed, Hint: `a single-machine queue does not need one; for a cluster, see "mw access --help"`}
	}
	if c.Bool("ca") {
		if file.Identity != access.X509 {
			return cmdline.Usagef(c, "%s uses passwords and has no certificates", path)
		}
		_, err := c.App.Writer.Write(file.CACertificates())
		return err
	}
	shown := accessJSON{path, file.Role.String(), file.Name, file.Servers, file.Identity, file.Expires}
	switch cmdline.Global(c, "output") {
	case "json", "jsonl":
		return cmdline.WriteJSON(c.App.Writer, shown)
	case "id":
		_, err := fmt.Fprintln(c.App.Writer, path)
		return err
	}
	tw := console.NewTable(c.App.Writer)
	for _, row := range [][2]string{
		{"file", shown.File}, {"role", shown.Role}, {"name", shown.Name}, {"servers", cmp.Or(shown.Servers, "not set")},
		{"identity", shown.Identity}, {"until", untilText(file.Expires)},
	} {
		fmt.Fprintf(tw, "%s\t%s\n", row[0], console.Sanitize(row[1]))
	}
	return tw.Flush()
}

func untilText(end time.Time) string {
	if end.IsZero() {
		return "no expiry"
	}
	text := end.UTC().Format(time.DateOnly)
	if left := time.Until(end); left > 0 {
		return fmt.Sprintf("%s, %d days from now", text, (left+24*time.Hour-1)/(24*time.Hour))
	}
	return text + ", expired"
}
