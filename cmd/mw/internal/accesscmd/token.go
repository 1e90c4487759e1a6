package accesscmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api/client"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

// TokenCommand returns the "mw token" command.
func TokenCommand() *cli.Command {
	return &cli.Command{
		Name:      "token",
		Usage:     "create, list and revoke tokens for the HTTP API",
		UsageText: "mw token [ls]\n   mw token create NAME [--role ROLE] [--expires D]\n   mw token revoke NAME",
		Description: `A token lets a person or a program use the HTTP API. Its role is one of these:

   viewer   lists tasks and reads the cluster's state; with --for, also reads
            an owner's arguments, output, errors, results, journals and streams
   user     also submits tasks, and reads and changes the owner's tasks
   worker   runs tasks as a remote worker, and nothing else
   admin    has every permission

Managing tokens requires an admin token, or a direct connection to the servers.
With access files, that connection needs the role master or server.

Examples:
   mw token create alice
   mw token create alice-ci --owner alice --expires 90d
   mw token create dashboard --role viewer
   mw token create support --role viewer --for alice
   mw token create resizer --role worker --handler resize --for alice
   mw token create alice-ci-2 --replaces alice-ci
   mw token revoke alice-ci`,
		Flags: cmdline.GlobalFlags(),
		Subcommands: []*cli.Command{
			{
				Name: "create", Usage: "create a token and print it", UsageText: "mw token create [flags] NAME",
				Description: "The token is printed only once, because the cluster stores only its hash. See\n\"mw help token\" for the roles.",
				Flags: append([]cli.Flag{
					&cli.StringFlag{Name: "role", Value: string(auth.User), Usage: "grant the `ROLE` viewer, user, worker or admin"},
					&cli.StringFlag{Name: "owner", Usage: "make `USER` the owner of the token's tasks", DefaultText: "the token's name"},
					&cli.StringSliceFlag{Name: "queue", Usage: "restrict the token to the queue `QUEUE`; repeatable"},
					&cli.StringSliceFlag{Name: "handler", Usage: "restrict the token to the handler `NAME`; repeatable"},
					&cli.StringSliceFlag{Name: "for", Usage: "let a viewer token read the data of `OWNER`, or restrict a worker token to that owner's tasks; repeatable"},
					&cli.DurationFlag{Name: "expires", Usage: "let the token expire after `D`; 0 means never", DefaultText: "never"},
					&cli.StringFlag{Name: "replaces", Usage: "take over the tasks and schedules of the token `NAME` once it is invalid; every other flag defaults to that token's value"},
				}, cmdline.ServiceFlags()...),
				Action: createToken,
			},
			cmdline.ListCommand("token", "list the tokens", listTokens),
			{
				Name: "revoke", Usage: "revoke a token", UsageText: "mw token revoke [flags] NAME",
				Description: `Every master rejects the token within a few seconds and ends its open requests.
The owner's tasks and schedules continue.

To rotate a token, first run "mw token create NEW --replaces NAME". Otherwise
the token's tasks cannot use the API, except for durable functions.
If the token has leaked, add --stop-work, which also accepts a revoked token.`,
				Flags: append([]cli.Flag{
					&cli.BoolFlag{Name: "stop-work", Usage: "also cancel the token's tasks and delete its schedules"},
				}, cmdline.ServiceFlags()...),
				Action: revokeToken,
			},
		},
		Action: listTokens,
	}
}

const accessHint = "managing tokens requires an access file with the role master or server, or an admin token"

// withTokens connects to the API or to the servers, and calls the do function.
func withTokens(c *cli.Context, do func(auth.Tokens) error) error {
	return withAPIOrServers(c,
		func(api *client.Client) error { return do(api) },
		func(sessions *coordinator.Client, log zerolog.Logger) error {
			return withAccessHint(do(auth.Store{Sessions: sessions, Log: log}))
		})
}

func withAccessHint(err error) error {
	if errors.Is(err, coordinator.ErrNoAuth) {
		return cmdline.WithHint(err, accessHint)
	}
	return err
}

// withAPIOrServers calls the function for the kind of connection that the command's settings select.
func withAPIOrServers(c *cli.Context, viaAPI func(*client.Client) error, direct func(*coordinator.Client, zerolog.Logger) error) error {
	switch login, err := connect.SelectedLogin(c); {
	case err != nil:
		return err
	case login.URL != "":
		client, _, err := connect.OpenAPI(c, login)
		if err != nil {
			return err
		}
		defer client.Close()
		return viaAPI(client)
	}
	return withServers(c, direct)
}

// withServers connects directly to the servers, and calls a function.
func withServers(c *cli.Context, direct func(*coordinator.Client, zerolog.Logger) error) error {
	cfg, connected, err := connect.QuietConfig(c)
	if err != nil {
		return err
	}
	sessions := coordinator.NewClient(cfg)
	defer sessions.Close()
	if err := connect.WithTimeout(c, func(ctx context.Context) error {
		_, err := sessions.Session(ctx)
		return err
	}); err != nil {
		return err
	}
	connected()
	return direct(sessions, cfg.Log)
}

func tokenName(c *cli.Context) (string, error) {
	if c.NArg() != 1 {
		return "", cmdline.Usagef(c, "%s takes the name of one token", cmdline.CommandName(c))
	}
	return c.Args().First(), nil
}

func createToken(c *cli.Context) error {
	name, err := tokenName(c)
	if err != nil {
		return err
	}
	t := auth.Token{Name: name, Owner: c.String("owner"), Role: auth.Role(c.String("role")), Replaces: c.String("replaces")}
	t.Scope = auth.Scope{Queues: c.StringSlice("queue"), Handlers: c.StringSlice("handler"), Owners: c.StringSlice("for")}
	if t.Replaces != "" && !c.IsSet("role") {
		t.Role = ""
	}
	if lifetime := c.Duration("expires"); lifetime != 0 {
		t.Expires = time.Now().Add(lifetime)
	} else {
		t.NeverExpires = t.Replaces != "" && c.IsSet("expires")
	}
	if err := t.Validate(); err != nil {
		return cmdline.Usagef(c, "%v", err)
	}
	return withTokens(c, func(tokens auth.Tokens) error {
		secret, err := tokens.CreateToken(c.Context, t)
		if errors.Is(err, auth.ErrTokenExists) {
			return &cmdline.Failure{Err: err, Code: cmdline.ExitUsage, Hint: fmt.Sprintf("revoke it first, or choose another name and add --owner %s", cmp.Or(t.Owner, name))}
		}
		if err == nil && t.Replaces != "" {
			t = noteInheritance(c.Context, tokens, t)
		}
		if err == nil && t.Role == auth.Worker && t.Scope.IsZero() {
			console.Notef("this token can receive every owner's payloads and secrets; restrict a worker token with --for, --queue or --handler")
		}
		if err == nil {
			_, err = fmt.Fprintln(c.App.Writer, secret)
		}
		return err
	})
}

// noteInheritance prints the rights and the expiry of a new replacement, and returns the stored token.
func noteInheritance(ctx context.Context, tokens auth.Tokens, requested auth.Token) auth.Token {
	all, _ := tokens.Tokens(ctx) // An error must not withhold the new secret.
	for _, t := range all {
		if t.Name == requested.Name {
			console.Notef("the token %s has the %s; expires: %s", t.Name, t.Rights(), expiryText(t))
			return t
		}
	}
	return requested
}

func revokeToken(c *cli.Context) error {
	name, err := tokenName(c)
	if err != nil {
		return err
	}
	if c.Bool("stop-work") {
		return revokeWithWork(c, name)
	}
	return withTokens(c, func(tokens auth.Tokens) error {
		all, _ := tokens.Tokens(c.Context) // The list only selects the note, so it must not prevent a revocation.
		err := tokens.RevokeToken(c.Context, name)
		if errors.Is(err, auth.ErrNoToken) {
			return cmdline.WithHint(err, `"mw token" lists the tokens`)
		}
		if err == nil {
			console.Notef("revoked the token %s", name)
			noteRemainingWork(name, all)
		}
		return err
	})
}

// noteRemainingWork prints what continues after a plain revocation. The list is from before the revocation.
func noteRemainingWork(name string, all []auth.Token) {
	access := "durable functions keep its API access while their owner has a token with the same rights"
	for _, t := range all {
		if t.Name == name && t.Person != (auth.Person{}) {
			console.Notef("the person can sign in again, unless you remove the person at the identity provider")
		}
		if t.Name == name && !t.Role.Includes(auth.User) {
			return
		}
		if t.Replaces == name && !t.Expired(time.Now()) {
			access = "they have the API access of " + t.Name
		}
	}
	console.Notef("its tasks and schedules continue, and %s", access)
	console.Notef(`if the token has leaked, run "mw token revoke --stop-work %s"`, name)
}

func revokeWithWork(c *cli.Context, name string) error {
	return connect.WithClient(c, func(client ops.Queue) error {
		stopped, err := client.RevokeWithWork(c.Context, name)
		switch {
		case errors.Is(err, auth.ErrNoToken):
			return cmdline.WithHint(err, `"mw token" lists the tokens`)
		case errors.Is(err, coordinator.ErrNoAuth):
			return cmdline.WithHint(err, accessHint)
		case err != nil:
			return err
		}
		console.Notef("revoked the token %s", name)
		_, err = fmt.Fprintf(c.App.Writer, "schedules deleted: %d\ntasks cancelled: %d\n", stopped.Schedules, stopped.Tasks)
		return err
	})
}

func listTokens(c *cli.Context) error {
	if err := cmp.Or(cmdline.NoArguments(c), cmdline.CheckOutput(c)); err != nil {
		return err
	}
	return withTokens(c, func(tokens auth.Tokens) error {
		all, err := tokens.Tokens(c.Context)
		if err != nil {
			return err
		}
		return cmdline.Listing[auth.Token]{
			Rows:   all,
			Header: []string{"NAME", "ROLE", "OWNER", "CREATED", "EXPIRES", "SCOPE"},
			Cells: func(t auth.Token) []string {
				return []string{t.Name, string(t.Role), t.Owner, t.Created.Local().Format(time.DateOnly), expiryText(t), t.Scope.String()}
			},
			ID: func(t auth.Token) string { return t.Name },
		}.Print(c)
	})
}

func expiryText(t auth.Token) string {
	if t.Person != (auth.Person{}) || !t.SignedInUntil.IsZero() {
		if t.Expires = cmp.Or(t.SignedInUntil, t.Person.SignedInUntil); !time.Now().Before(t.Expires) {
			return "signed out"
		}
	}
	switch {
	case t.Expires.IsZero():
		return "never"
	case t.Expired(time.Now()):
		return "expired"
	}
	return t.Expires.Local().Format("2006-01-02 15:04")
}
