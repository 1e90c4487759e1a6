package accesscmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api/client"
	"github.com/mwqueue/mw/internal/security/sso"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

// SSOCommand returns the "mw sso" command.
func SSOCommand() *cli.Command {
	return &cli.Command{
		Name:      "sso",
		Usage:     "let people sign in with OpenID Connect",
		UsageText: "mw sso\n   mw sso set [flags]\n   mw sso off",
		Description: `With single sign-on, people get a token from the web UI or "mw login", by
signing in at your identity provider. Without a subcommand, this command prints
the settings, except for the client secret.

These commands require an admin token, or a direct connection to the servers.
With access files, that connection needs the role master or server.

Examples:
   mw sso
   mw sso off`,
		Flags: cmdline.GlobalFlags(),
		Subcommands: []*cli.Command{
			{
				Name: "set", Usage: "turn single sign-on on, or replace its settings", UsageText: "mw sso set [flags]",
				Description: `A rule has a group= or an email domain=, and a role=. It can also have owner=,
queue=, handler= and for=, which are the flags of "mw token create". Put double
quotes around a value with spaces. The first matching rule applies at each
sign-in, and a person who matches no rule is refused.

The command replaces all settings. It keeps the stored client secret if the
issuer and the client ID are unchanged. "mw doctor" checks the provider.

Example:
   mw sso set --issuer https://id.example.com/realms/main --client-id mw \
     --client-secret-file secret.txt --redirect-url https://example.com/mw/ \
     --rule 'group=platform role=admin' \
     --rule 'domain=example.com role=viewer for=shop'`,
				Flags: append([]cli.Flag{
					&cli.StringFlag{Name: "issuer", Usage: "use the OpenID Connect provider with the issuer `URL`"},
					&cli.StringFlag{Name: "client-id", Usage: "identify the cluster to the provider as `ID`"},
					&cli.StringFlag{Name: "client-secret-file", Usage: "read the client secret from `FILE`, or from stdin for -"},
					&cli.StringFlag{Name: "redirect-url", Usage: "return to the web UI at `URL`; register the same URL at the provider"},
					&cli.StringSliceFlag{Name: "rule", Usage: "grant tokens by the `RULE`; repeatable"},
				}, cmdline.ServiceFlags()...),
				Action: cmdline.WithoutArguments(setSSO),
			},
			{
				Name: "off", Usage: "turn single sign-on off", UsageText: "mw sso off [flags]",
				Description: "People who have signed in keep their access for up to 12 hours, unless you\nrevoke their tokens.",
				Flags:       cmdline.ServiceFlags(),
				Action:      cmdline.WithoutArguments(disableSSO),
			},
		},
		Action: showSSO,
	}
}

// withSSO connects to the API or to the servers, and calls the do function.
func withSSO(c *cli.Context, do func(sso.Manager) error) error {
	err := withAPIOrServers(c,
		func(api *client.Client) error { return do(api) },
		func(sessions *coordinator.Client, log zerolog.Logger) error {
			return do(sso.Store{Sessions: sessions, Log: log})
		})
	if errors.Is(err, coordinator.ErrNoAuth) {
		return cmdline.WithHint(err, "managing single sign-on requires an access file with the role master or server, or an admin token")
	}
	return err
}

func setSSO(c *cli.Context) (err error) {
	for _, flag := range []string{"issuer", "client-id", "redirect-url", "rule"} {
		if !c.IsSet(flag) {
			return cmdline.Usagef(c, "--%s is required", flag)
		}
	}
	s := sso.Settings{Issuer: c.String("issuer"), ClientID: c.String("client-id"), RedirectURL: c.String("redirect-url")}
	for i, text := range c.StringSlice("rule") {
		rule, err := sso.ParseRule(text)
		if err != nil {
			return cmdline.Usagef(c, "rule %d: %v", i+1, err)
		}
		s.Rules = append(s.Rules, rule)
	}
	if err := s.Validate(); err != nil {
		return cmdline.Usagef(c, "%v", err)
	}
	if c.IsSet("client-secret-file") {
		if s.ClientSecret, err = readClientSecret(c); err != nil {
			return err
		}
	}
	return withSSO(c, func(m sso.Manager) error {
		old, err := m.SSO(c.Context)
		if err != nil {
			return err
		}
		if s.ClientSecret == "" && (old.Issuer != s.Issuer || old.ClientID != s.ClientID) {
			return cmdline.Usagef(c, "%v; pass --client-secret-file", sso.ErrNoSecret)
		}
		if err := m.SetSSO(c.Context, s); err != nil {
			return err
		}
		console.Notef("single sign-on is on; people sign in at %s", s.RedirectURL)
		return nil
	})
}

// readClientSecret reads a file, because other users can read a process's arguments.
func readClientSecret(c *cli.Context) (string, error) {
	const maxSize = 4096
	text, err := interrupt.Await(c.Context, func() (_ []byte, err error) {
		f := os.Stdin
		if path := c.String("client-secret-file"); path != "-" {
			if f, err = os.Open(path); err != nil {
				return nil, err
			}
			defer f.Close()
		}
		return io.ReadAll(io.LimitReader(f, maxSize+1))
	})
	secret := strings.TrimSpace(strings.TrimPrefix(string(text), "\ufeff"))
	switch {
	case c.Context.Err() != nil:
		return "", err
	case err != nil:
		return "", cmdline.Usagef(c, "--client-secret-file: %v", err)
	case secret == "" || len(text) > maxSize || strings.Contains(secret, "\n"):
		return "", cmdline.Usagef(c, "--client-secret-file: the file must have one line with the secret")
	}
	return secret, nil
}

func disableSSO(c *cli.Context) error {
	return withSSO(c, func(m sso.Manager) error {
		err := m.DisableSSO(c.Context)
		if err == nil {
			console.Notef(`single sign-on is off; "mw token ls" shows who is still signed in`)
		}
		return err
	})
}

func showSSO(c *cli.Context) error {
	if err := cmp.Or(cmdline.NoArguments(c), cmdline.CheckOutput(c)); err != nil {
		return err
	}
	return withSSO(c, func(m sso.Manager) error {
		s, err := m.SSO(c.Context)
		if err != nil {
			return err
		}
		if cmdline.IsJSONOutput(c) {
			return cmdline.WriteJSON(c.App.Writer, s)
		}
		text := "single sign-on is off\n"
		if s.IsOn() {
			text = fmt.Sprintf("issuer:        %s\nclient ID:     %s\nredirect URL:  %s\n", s.Issuer, s.ClientID, s.RedirectURL)
		}
		for i, rule := range s.Rules {
			text += fmt.Sprintf("%-15s%s\n", fmt.Sprintf("rule %d:", i+1), rule)
		}
		_, err = io.WriteString(c.App.Writer, text)
		return err
	})
}
