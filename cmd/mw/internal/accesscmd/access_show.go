package accesscmd

import (
	"cmp"
	"errors"
	"fmt"
	"text/tabwriter"
	"time"

	"github.com/mwqueue/mw/access"
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/urfave/cli/v2"
)

func accessShowCommand() *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "show what a file permits, and until when", UsageText: "mw access show [FILE]",
		Description: "Without FILE it is the one that commands use here. It shows no secret.\n\nExample:\n   mw access show w1.access",
		Flags:       []cli.Flag{cmdline.AccessFlag(), cmdline.OutputFlag()},
		Action:      showAccess,
	}
}

// accessJSON is an access file as JSON shows it. Fields are only ever added.
type accessJSON struct {
	File     string    `json:"file"`
	Role     string    `json:"role"`
	Name     string    `json:"name"`
	Servers  string    `json:"servers"`
	Identity string    `json:"identity"`       // x509 or digest
	Until    time.Time `json:"until,omitzero"` // missing: for ever
}

func showAccess(c *cli.Context) error {
	if c.NArg() > 1 {
		return cmdline.Usagef(c, "show takes one file, got %q, too", c.Args().Get(1))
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
		return &cmdline.Failure{Err: errors.New("this machine has no access file"), Code: cmdline.ExitFailed, Hint: `a queue on one machine needs none; "mw access --help" says how several get theirs`}
	}
	shown := accessJSON{path, file.Role.String(), file.Name, file.Servers, file.Identity, file.Expires}
	switch cmdline.Global(c, "output") {
	case "json", "jsonl":
		return cmdline.WriteJSON(c.App.Writer, shown)
	case "id":
		_, err := fmt.Fprintln(c.App.Writer, path)
		return err
	}
	tw := tabwriter.NewWriter(c.App.Writer, 0, 0, 2, ' ', 0)
	for _, row := range [][2]string{
		{"file", shown.File}, {"role", shown.Role}, {"name", shown.Name}, {"servers", cmp.Or(shown.Servers, "as commands say")},
		{"identity", shown.Identity}, {"until", untilText(file.Expires)},
	} {
		fmt.Fprintf(tw, "%s\t%s\n", row[0], console.Sanitize(row[1]))
	}
	return tw.Flush()
}

func untilText(end time.Time) string {
	if end.IsZero() {
		return "for ever"
	}
	text := end.UTC().Format(time.DateOnly)
	if left := time.Until(end); left > 0 {
		return fmt.Sprintf("%s, %d days from now", text, (left+24*time.Hour-1)/(24*time.Hour))
	}
	return text + ", which has passed"
}
