package accesscmd

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/api/client"
	"github.com/mwqueue/mw/internal/api/webui"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/sso"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"
)

// LoginCommand returns the "mw login" command.
func LoginCommand() *cli.Command {
	return &cli.Command{
		Name:      "login",
		Usage:     "store a token, so that commands use the HTTP API",
		UsageText: "mw login [flags] URL",
		Description: `Reads a token from MW_TOKEN, stdin or the terminal, verifies it, and stores it
in ~/.config/mw/login.json together with the URL and the certificates from
--tls-ca. Commands for tasks and queues then use the HTTP API, unless --servers
or --access selects a direct connection.

If the cluster has single sign-on, the command prints a link on a terminal. Sign
in there, and paste the token that the page shows.

URL is the address of a master or a load balancer. Separate several addresses
with commas.

Examples:
   mw login https://mw.example.com:7181
   mw login --tls-ca ca.pem https://m1:7181,https://m2:7181 < token.txt`,
		Flags:  cmdline.ServiceFlags(),
		Action: logIn,
	}
}

func logIn(c *cli.Context) (err error) {
	login := connect.Login{URL: cmp.Or(c.Args().First(), cmdline.Global(c, "url"))}
	if c.NArg() > 1 || login.URL == "" {
		return cmdline.Usagef(c, "login takes one URL, such as https://mw.example.com:7181; the token is read from stdin")
	}
	if login, err = login.WithCA(c); err != nil {
		return err
	}
	if login.Token, err = readToken(c, login); err != nil {
		return err
	}
	if login.Token == "" {
		return cmdline.Usagef(c, `no token was given; an administrator creates one with "mw token create"`)
	}
	api, token, err := connect.OpenAPI(c, login)
	if err != nil {
		return err
	}
	defer api.Close()
	login.SignedInUntil = token.SignedInUntil
	if err := login.Save(connect.LoginPath()); err != nil {
		return err
	}
	role := string(token.Role)
	if viewed := token.ViewedOwners(); len(viewed) > 0 {
		role += " for " + strings.Join(viewed, ", ")
	}
	console.Notef("logged in to %s as %s, with the role %s", login.URL, token.Owner, role)
	if !strings.Contains(login.URL, ",") && isOneOfSeveralMasters(c.Context, api) {
		console.Notef("hint: this login works only while that master is up; list every master's URL, separated by commas")
	}
	if cmdline.Global(c, "url") == "" && os.Getenv("MW_SERVERS")+os.Getenv("MW_ACCESS") != "" {
		console.Notef("warning: MW_SERVERS or MW_ACCESS is set, so commands still connect directly; unset both, or set MW_URL")
	}
	return nil
}

// isOneOfSeveralMasters reports whether the client's URL is a master's own address, and another master also serves
// the API. NB: any direct client can announce itself as a standby, so the other URLs must not be added to a login.
func isOneOfSeveralMasters(ctx context.Context, api *client.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	list, _ := api.Masters(ctx) // The result only selects a hint.
	urls := make(map[string]bool)
	for _, m := range list.Masters {
		if m.API != "" {
			urls[m.API] = true
		}
	}
	return len(urls) > 1 && urls[api.CurrentURL()]
}

const tokenPrompt = "Token: "

// printSignInLink prints where a person gets a token, if the cluster has single sign-on. It overwrites the prompt, and
// prints it again. It ignores errors, because the verification of the token reports them.
func printSignInLink(ctx context.Context, login connect.Login) {
	trust, err := client.TrustConfig(login.CA, "")
	if err != nil {
		return
	}
	api, err := client.New(client.Config{URL: login.URL, TLS: trust})
	if err != nil {
		return
	}
	defer api.Close()
	if page, _ := api.SignInURL(ctx); sso.CheckURL(page) == nil {
		fmt.Fprintf(os.Stderr, "\rSign in at this link, and paste the token that the page shows:\n\n   %s\n\n%s",
			webui.TerminalLink(page), tokenPrompt)
	}
}

// readToken blocks until the user has entered a token or the command is interrupted.
func readToken(c *cli.Context, login connect.Login) (string, error) {
	if token := os.Getenv("MW_TOKEN"); token != "" {
		return strings.TrimSpace(token), nil
	}
	fd := int(os.Stdin.Fd())
	read := func() (string, error) { return bufio.NewReader(io.LimitReader(os.Stdin, 4096)).ReadString('\n') }
	if state, err := term.GetState(fd); err == nil {
		fmt.Fprint(os.Stderr, tokenPrompt)
		defer fmt.Fprintln(os.Stderr)
		// The prompt must not wait for the master, because the terminal would echo a token that is pasted meanwhile.
		ctx, cancel := context.WithCancel(c.Context)
		var link sync.WaitGroup
		link.Go(func() { printSignInLink(ctx, login) })
		defer link.Wait()
		defer cancel()
		defer term.Restore(fd, state) // Turn the echo on again after Ctrl-C.
		read = func() (string, error) {
			token, err := term.ReadPassword(fd)
			return string(token), err
		}
	}
	token, err := interrupt.Await(c.Context, read)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return strings.TrimSpace(strings.TrimPrefix(token, "\ufeff")), err
}

// LogoutCommand returns the "mw logout" command.
func LogoutCommand() *cli.Command {
	return &cli.Command{
		Name:      "logout",
		Usage:     "sign out, and delete the token that \"mw login\" stored",
		UsageText: "mw logout [flags]",
		Description: `Revokes the stored token if it comes from single sign-on or "mw ui", and the
sign-ins that "mw ui" has created from it. If the revocation fails, the login is
kept, so that you can try again. Your tasks, schedules and other sign-ins
continue.

A token from "mw token create" stays valid until it expires or is revoked.

Example:
   mw logout`,
		Flags:  cmdline.ServiceFlags(),
		Action: cmdline.WithoutArguments(logOut),
	}
}

func logOut(c *cli.Context) error {
	os.Remove(signInPagePath()) // The page from "mw ui" contains a secret too. It rarely exists.
	path := connect.LoginPath()
	login, _ := connect.ReadLogin(path) // A damaged file is deleted too.
	if !login.SignedInUntil.IsZero() {
		if err := signOut(c, login); err != nil && time.Now().Before(login.SignedInUntil) {
			return cmdline.WithHint(fmt.Errorf("cannot revoke the sign-in, so you are still logged in: %w", err),
				"try again; deleting %s leaves the sign-in valid until %s", path, login.SignedInUntil.Local().Format(time.DateTime))
		}
	}
	switch err := os.Remove(path); {
	case errors.Is(err, fs.ErrNotExist):
		console.Notef("not logged in")
	case err != nil:
		return err
	case login.SignedInUntil.IsZero():
		console.Notef("deleted the login; its token stays valid until it expires or an administrator revokes it")
	default:
		console.Notef("signed out of %s", login.URL)
	}
	return nil
}

// signOut revokes the login's secret. It succeeds if the secret is already invalid.
func signOut(c *cli.Context, login connect.Login) error {
	api, _, err := connect.OpenAPI(c, login)
	if err == nil {
		defer api.Close()
		_, err = api.SignOut(c.Context)
	}
	if errors.Is(err, auth.ErrUnauthenticated) {
		return nil
	}
	return err
}
