package daemoncmd

import (
	"cmp"
	"context"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api/webui"
	"github.com/mwqueue/mw/internal/cluster/host"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
)

// serveSignInLink announces a one-time link on the master's own port, which signs in to the web UI at apiURL.
func serveSignInLink(m *master.Master, cfg master.Config, apiURL string) {
	token := linkToken(cfg)
	m.ServePage(webui.NewOneTimeLink(webui.OneTimeLinkConfig{
		Addr: coordinator.Advertise(m.Addr()), APIURL: apiURL,
		Announce: func(link string) { announceSignIn(cfg.Log, link) },
		SignIn: func(ctx context.Context) (string, error) {
			sessions := coordinator.NewClient(cfg.Coordinator)
			defer sessions.Close()
			return auth.Store{Sessions: sessions, Log: cfg.Log}.SignInAs(ctx, token)
		},
	}))
}

// linkToken returns the token to which the link signs in. A logged link signs in an administrator only if every process
// that can open it could also connect to the servers as this master does.
func linkToken(cfg master.Config) auth.Token {
	listenHost, _, _ := net.SplitHostPort(cfg.Listen)
	hasCredentials := cfg.Coordinator.Auth != nil || cfg.Coordinator.Dial != nil
	switch {
	case os.Getenv(host.SignInFileVariable) != "":
		return auth.Token{Name: "web-ui@admin", Owner: "web-ui", Role: auth.Admin}
	case hasCredentials || cfg.Shared || cfg.SharedGroup != "" || !cmdline.IsLoopback(listenHost):
		return auth.Token{Name: "web-ui@viewer", Owner: "web-ui", Role: auth.Viewer}
	}
	return auth.UIToken(caller.LocalUser(task.CheckOwner))
}

// devSignIn returns the secret of a new sign-in of a token, so that a sign-out revokes the link of "mw dev". It returns
// "" if the sign-in cannot be stored, because "mw dev" must also start with a full disk.
func devSignIn(ctx context.Context, servers coordinator.Config, token string, log zerolog.Logger) (secret string) {
	signingIn, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	sessions := coordinator.NewClient(servers)
	defer sessions.Close()
	grant, err := auth.NewVerifier(sessions).Verify(signingIn, token)
	if err == nil {
		secret, err = auth.Store{Sessions: sessions, Log: log}.SignIn(signingIn, grant)
	}
	if err != nil && ctx.Err() == nil {
		log.Warn().Err(err).Msg("cannot create a sign-in link; paste the token into the web UI")
	}
	return secret
}

// announceSignIn logs a sign-in link. On a host of "mw cluster", it stores the link in a private file instead.
func announceSignIn(log zerolog.Logger, link string) {
	file := os.Getenv(host.SignInFileVariable)
	if file == "" {
		log.Info().Str("addr", link).Msg("web UI sign-in link")
		return
	}
	if err := cmp.Or(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(link+"\n"), 0o600)); err != nil {
		log.Warn().Err(err).Msg("cannot store the web UI sign-in link")
		return
	}
	log.Info().Str("path", file).Msg("web UI sign-in link stored")
}
