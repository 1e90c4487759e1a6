package accesscmd

import (
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/urfave/cli/v2"
)

func accessLsCommand() *cli.Command {
	return &cli.Command{
		Name: "ls", Usage: "list the issued access files", UsageText: "mw access ls [flags]",
		Description: "Lists the files recorded by the authority. See \"mw help access\".",
		Flags:       []cli.Flag{authorityFlag(), cmdline.OutputFlag()},
		Action:      cmdline.WithoutArguments(listAccess),
	}
}

// issuedJSON is the JSON form of an issued access file. Do not rename or remove fields that have
// been released.
type issuedJSON struct {
	Name  string    `json:"name"`
	Role  string    `json:"role"`
	Until time.Time `json:"until"`
	Hosts []string  `json:"hosts,omitempty"`
}

func listAccess(c *cli.Context) error {
	if err := cmdline.CheckOutput(c); err != nil {
		return err
	}
	path, err := authorityPath(c)
	if err != nil {
		return err
	}
	a, err := access.OpenAuthority(path)
	if err != nil {
		return noAuthority(path, err)
	}
	return cmdline.Listing[access.Request]{
		Rows:     a.Issued(),
		Header:   []string{"NAME", "ROLE", "UNTIL", "HOSTS"},
		Optional: []string{"HOSTS"},
		Cells: func(r access.Request) []string {
			return []string{r.Name, r.Role.String(), r.Until.Format(time.DateOnly), strings.Join(r.Hosts, " ")}
		},
		ID:   func(r access.Request) string { return r.Name },
		JSON: func(r access.Request) any { return issuedJSON{r.Name, r.Role.String(), r.Until, r.Hosts} },
	}.Print(c)
}
