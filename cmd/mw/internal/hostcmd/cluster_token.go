package hostcmd

import (
	"cmp"
	"fmt"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/urfave/cli/v2"
)

func tokenCommand() *cli.Command {
	return &cli.Command{
		Name:      "token",
		Usage:     "create, list and revoke join tokens",
		UsageText: "mw cluster token [ls]\n   mw cluster token create [--role ROLE] [--expires D]\n   mw cluster token revoke TOKEN",
		Description: `A join token admits any number of hosts with one role, until it expires or is
revoked. A server's token grants full control of the cluster. "mw audit" shows
which hosts have joined with each token.`,
		Flags: cmdline.GlobalFlags(),
		Subcommands: []*cli.Command{
			{
				Name: "create", Usage: "create a join token and print it", UsageText: "mw cluster token create [flags]",
				Description: "The token is printed only once, because the cluster stores only its hash.",
				Flags: append([]cli.Flag{
					&cli.StringFlag{Name: "role", Value: string(enroll.Worker), Usage: "admit hosts with the `ROLE` server or worker"},
					expiryFlag("expires"),
				}, cmdline.ServiceFlags()...),
				Action: cmdline.WithoutArguments(createToken),
			},
			{
				Name: "ls", Usage: "list the join tokens", UsageText: "mw cluster token ls [flags]",
				Description: `This is the same as "mw cluster token" without a subcommand.`,
				Flags:       cmdline.GlobalFlags(),
				Action:      listTokens,
			},
			{
				Name: "revoke", Usage: "revoke a join token", UsageText: "mw cluster token revoke [flags] TOKEN",
				Description: "TOKEN is a join token or its ID. Hosts that have joined with it are kept.",
				Flags:       cmdline.ServiceFlags(),
				Action:      revokeToken,
			},
		},
		Action: listTokens,
	}
}

func expiryFlag(name string) cli.Flag {
	return &cli.DurationFlag{Name: name, Usage: "let a join token expire after `D`; 0 means never", DefaultText: "1h for servers, 24h for workers"}
}

// tokenLifetime returns the value of an [expiryFlag].
func tokenLifetime(c *cli.Context, flag string, role enroll.Role) time.Duration {
	switch {
	case c.IsSet(flag):
		return c.Duration(flag)
	case role == enroll.Server:
		return time.Hour // The token grants full control.
	}
	return 24 * time.Hour
}

func createToken(c *cli.Context) error {
	role := enroll.Role(c.String("role"))
	if err := role.Check(); err != nil {
		return cmdline.Usagef(c, "--role: %v", err)
	}
	lifetime := tokenLifetime(c, "expires", role)
	if lifetime < 0 {
		return cmdline.Usagef(c, "--expires is %s, must not be negative", lifetime)
	}
	return withRegistry(c, func(r *enroll.Registry) error {
		token, err := r.CreateToken(c.Context, role, lifetime)
		if err == nil {
			_, err = fmt.Fprintln(c.App.Writer, token)
		}
		return err
	})
}

func listTokens(c *cli.Context) error {
	if err := cmp.Or(cmdline.NoArguments(c), cmdline.CheckOutput(c)); err != nil {
		return err
	}
	return withRegistry(c, func(r *enroll.Registry) error {
		tokens, err := r.Tokens(c.Context)
		if err != nil {
			return err
		}
		return cmdline.Listing[enroll.TokenInfo]{
			Rows:   tokens,
			Header: []string{"ID", "ROLE", "CREATED", "EXPIRES"},
			Cells: func(t enroll.TokenInfo) []string {
				expires := t.Expires.Local().Format(time.DateTime)
				if t.Expires.IsZero() {
					expires = "never"
				} else if t.Expired(time.Now()) {
					expires = "expired"
				}
				return []string{t.ID, string(t.Role), t.Created.Local().Format(time.DateTime), expires}
			},
			ID: func(t enroll.TokenInfo) string { return t.ID },
		}.Print(c)
	})
}

func revokeToken(c *cli.Context) error {
	if c.NArg() != 1 {
		return cmdline.Usagef(c, "cluster token revoke takes one join token, or its ID")
	}
	id := c.Args().First()
	if token, err := enroll.ParseToken(id); err == nil {
		id = token.ID
	}
	return withRegistry(c, func(r *enroll.Registry) error {
		err := r.RevokeToken(c.Context, id)
		if err == nil {
			console.Notef("revoked the join token %s", id)
		}
		return err
	})
}
