package accesscmd

import (
	"cmp"
	"errors"
	"fmt"
	"html"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api/webui"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

// UICommand returns the "mw ui" command.
func UICommand() *cli.Command {
	return &cli.Command{
		Name:      "ui",
		Usage:     "open the web UI in a browser, signed in",
		UsageText: "mw ui [flags]",
		Description: `Creates a sign-in that is valid for 12 hours, or until you sign out in the UI.
It has the rights of the token from "mw login" or MW_TOKEN. With a direct
connection to the servers, it belongs to the admin token ui-USER, and opens the
active master's UI.

The browser is $BROWSER, or the desktop's default. Without a desktop, the
command prints the sign-in link. Treat that link like a password.

Examples:
   mw ui
   mw ui --print`,
		Flags: append([]cli.Flag{
			&cli.BoolFlag{Name: "print", Usage: "print the sign-in link instead of opening it"},
		}, cmdline.ServiceFlags()...),
		Action: cmdline.WithoutArguments(openUI),
	}
}

func openUI(c *cli.Context) error {
	login, err := uiLogin(c)
	if err != nil {
		return err
	}
	link, browser := webui.SignInLink(login.URL, login.Token), browserCommand()
	if c.Bool("print") || browser == nil {
		_, err := fmt.Fprintln(c.App.Writer, link)
		return err
	}
	// The link is passed in a file, because other users can read a process's arguments.
	page := signInPagePath()
	if page == "" {
		return cmdline.WithHint(errors.New("cannot store the sign-in page, because there is no home directory"), `use "mw ui --print"`)
	}
	text := fmt.Sprintf(`<!doctype html><title>mw</title><meta http-equiv="refresh" content="0;url=%s">`, html.EscapeString(link))
	if err := errors.Join(os.MkdirAll(filepath.Dir(page), 0o700), os.WriteFile(page, []byte(text), 0o600)); err != nil {
		return err
	}
	if err := exec.Command(browser[0], append(browser[1:], page)...).Start(); err != nil {
		return cmdline.WithHint(fmt.Errorf("start the browser: %w", err), `set BROWSER, or use "mw ui --print"`)
	}
	console.Notef(`opening %s; if no page appears, use "mw ui --print"`, login.URL)
	return nil
}

// signInPagePath returns the file that redirects a browser to the UI, or "" if there is no home
// directory.
func signInPagePath() string {
	if dir := cmdline.StateDir(); dir != "" {
		return filepath.Join(dir, "ui-sign-in.html")
	}
	return ""
}

// browserCommand returns the program that opens a page, or nil if there is no desktop.
func browserCommand() []string {
	switch words := strings.Fields(os.Getenv("BROWSER")); {
	case len(words) > 0:
		return words
	case runtime.GOOS == "darwin":
		return []string{"open"}
	case os.Getenv("DISPLAY")+os.Getenv("WAYLAND_DISPLAY") != "":
		return []string{"xdg-open"}
	}
	return nil
}

// uiLogin returns the UI's address and the secret of a new sign-in.
func uiLogin(c *cli.Context) (connect.Login, error) {
	login, err := connect.SelectedLogin(c)
	if err != nil {
		return login, err
	}
	if login.URL != "" {
		return signInWithToken(c, login)
	}
	var masters ops.Masters
	err = connect.WithClient(c, func(q ops.Queue) (err error) {
		masters, err = q.(ops.Direct).Masters(c.Context)
		return err
	})
	if err != nil {
		return login, err
	}
	if len(masters.Masters) > 0 { // Any client can announce itself as a standby, so a standby's URL gets no token.
		login.URL = masters.Masters[0].API
	}
	isDev := login.URL == "" // The masters of "mw dev" share one API, and do not advertise it.
	if isDev {
		dev, _ := connect.ReadLogin(connect.DevLoginPath())
		login.URL, login.Pin = dev.URL, dev.Pin
	}
	if login.URL == "" {
		return login, cmdline.WithHint(errors.New(cmp.Or(masters.Error, "the active master does not serve the HTTP API")), `start "mw master" without --api-listen none, or run "mw login URL"`)
	}
	err = withServers(c, func(sessions *coordinator.Client, log zerolog.Logger) (err error) {
		login.Token, err = auth.Store{Sessions: sessions, Log: log}.SignInAs(c.Context, auth.UIToken(caller.From(c.Context).Name))
		return withAccessHint(err)
	})
	if err != nil || !isDev {
		return login, err
	}
	client, _, err := connect.OpenAPI(c, login) // The API may be that of another "mw dev".
	if err != nil {
		return login, err
	}
	return login, client.Close()
}

// signInWithToken returns a new sign-in of the login's token, with the URL that has responded.
func signInWithToken(c *cli.Context, login connect.Login) (connect.Login, error) {
	client, _, err := connect.OpenAPI(c, login)
	if err != nil {
		return login, err
	}
	defer client.Close()
	secret, err := client.CreateSignIn(c.Context)
	return connect.Login{URL: client.CurrentURL(), Token: secret}, err
}
