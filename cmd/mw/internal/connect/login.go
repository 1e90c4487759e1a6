package connect

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api/client"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/urfave/cli/v2"
)

// A Login holds the settings for the HTTP API. Its JSON form is the content of a login file, which
// clients in other languages read too.
type Login struct {
	URL   string `json:"url"`
	Token string `json:"token"`
	CA    string `json:"ca,omitempty"` // PEM certificates that replace the system's CAs

	// Pin is set in a local queue's login. Clients then use TLS for the http URL, and accept only this PEM certificate.
	Pin string `json:"pin,omitempty"`

	// SignedInUntil is set if the token comes from a sign-in, which "mw logout" must revoke.
	SignedInUntil time.Time `json:"signed_in_until,omitzero"`

	attemptCA string // trusted in addition
	isAttempt bool
}

// LoginPath returns the file that "mw login" writes, or "" if there is no home directory.
func LoginPath() string {
	if dir := access.ConfigDir(); dir != "" {
		return filepath.Join(dir, "login.json")
	}
	return ""
}

// DevLoginPath returns the login file of a running "mw dev" or local master, or "" if there is no home directory.
func DevLoginPath() string {
	if dir := cmdline.StateDir(); dir != "" {
		return filepath.Join(dir, "dev-login.json")
	}
	return ""
}

// ReadLogin reads a login file. It returns the zero Login if the file does not exist.
func ReadLogin(path string) (l Login, err error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return l, nil
	}
	if err == nil {
		err = json.Unmarshal([]byte(strings.TrimPrefix(string(data), "\ufeff")), &l)
	}
	if err != nil {
		return Login{}, cmdline.WithHint(fmt.Errorf("read %s: %w", path, err), `run "mw login" again, or "mw logout" to delete the file`)
	}
	return l, nil
}

// Save writes a login file atomically. Only the user can read it.
func (l Login) Save(path string) error {
	if path == "" {
		return errors.New("cannot store the token, because there is no home directory")
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return filetree.WriteAtomically(filepath.Dir(path), ".login-", path, func(f *os.File) error {
		return json.NewEncoder(f).Encode(l)
	})
}

// SelectedLogin returns the API settings of a client command. The URL is empty if the command must
// connect directly to the servers. The first of these decides: --url, --servers or --access,
// the attempt token, MW_URL, MW_SERVERS or MW_ACCESS, and the file of "mw login".
func SelectedLogin(c *cli.Context) (Login, error) {
	isFlag := func(name string) bool { return cmdline.GlobalContext(c, name) != nil }
	url := cmdline.Global(c, "url")
	switch attempt := client.AttemptCredential(); {
	case isFlag("url") && isFlag("servers"):
		return Login{}, cmdline.Usagef(c, "give --url or --servers, not both")
	case isFlag("url") && url == "":
		return Login{}, cmdline.Usagef(c, "--url is empty")
	case isFlag("url"):
	case isFlag("servers") || isFlag("access"):
		return Login{}, nil
	case attempt.Token != "":
		return Login{URL: attempt.URL, Token: attempt.Token, Pin: attempt.Pin, attemptCA: attempt.CA, isAttempt: true}, nil
	case url == "" && os.Getenv("MW_SERVERS")+os.Getenv("MW_ACCESS") != "":
		return Login{}, nil
	}
	token := strings.TrimSpace(os.Getenv("MW_TOKEN"))
	l, err := ReadLogin(LoginPath())
	if url == "" || sameURL(l.URL, url) {
		l.Token = cmp.Or(token, l.Token)
		return l, err
	}
	// A stored token is sent only to the address for which it was stored.
	if dev, _ := ReadLogin(DevLoginPath()); token == "" && sameURL(dev.URL, url) {
		return dev, nil
	}
	if token == "" {
		return Login{}, &cmdline.Failure{
			Err: fmt.Errorf("there is no token for %s", url), Code: cmdline.ExitDenied, Hint: fmt.Sprintf(`run "mw login %s", or set MW_TOKEN`, url),
		}
	}
	return Login{URL: url, Token: token}, nil
}

func sameURL(a, b string) bool { return strings.TrimRight(a, "/") == strings.TrimRight(b, "/") }

// Target returns the URL or the servers to which a client command connects, for use in messages.
func Target(c *cli.Context) string {
	if l, _ := SelectedLogin(c); l.URL != "" {
		return l.URL
	}
	return Servers(c)
}

// WithCA returns the login with the certificates from --tls-ca, if that flag is set.
func (l Login) WithCA(c *cli.Context) (Login, error) {
	if path := cmdline.Global(c, "tls-ca"); path != "" {
		text, err := os.ReadFile(path)
		if err != nil {
			return l, cmdline.Usagef(c, "--tls-ca: %v", err)
		}
		l.CA = string(text)
	}
	return l, nil
}

// OpenAPI returns a client whose token has been verified, and that token. The caller must close the
// client. OpenAPI also makes the token's owner the caller of the command's context.
func OpenAPI(c *cli.Context, l Login) (*client.Client, auth.Token, error) {
	log, connected, err := quietLogger(c)
	if err == nil {
		l, err = l.WithCA(c)
	}
	if err != nil {
		return nil, auth.Token{}, err
	}
	cfg := client.Config{URL: l.URL, Token: l.Token, Pin: l.Pin, WaitIfFull: c.Bool(cmdline.WaitIfFull), Log: log}
	if cfg.TLS, err = client.TrustConfig(l.CA, l.attemptCA); err != nil {
		return nil, auth.Token{}, cmdline.Usagef(c, "--tls-ca: %v", err)
	}
	var rotation rotationWatch
	if cfg.TLS != nil {
		cfg.TLS.VerifyConnection = rotation.inspect
	}
	api, err := client.New(cfg)
	if err != nil {
		return nil, auth.Token{}, cmdline.Usagef(c, "%v", err)
	}
	token, err := whoAmI(c, api, l)
	if err != nil {
		api.Close()
		return nil, token, err
	}
	connected()
	rotation.updateLogin(c.Context, api, l)
	c.Context = context.WithValue(c.Context, tokenKey{}, token)
	c.Context = caller.With(c.Context, caller.Identity{Name: token.Owner})
	return api, token, nil
}

type tokenKey struct{}

// Token returns the token with which the command has connected. It is zero for a direct connection.
func Token(ctx context.Context) auth.Token {
	token, _ := ctx.Value(tokenKey{}).(auth.Token)
	return token
}

// failoverTimeout is the default connect timeout for several masters. When a host goes silent, the other
// masters respond only after the servers have elected a leader.
const failoverTimeout = 20 * time.Second

// whoAmI makes the first request, with the deadline of --connect-timeout.
func whoAmI(c *cli.Context, api *client.Client, l Login) (auth.Token, error) {
	url, timeout := l.URL, DefaultConnectTimeout(c)
	if strings.Contains(url, ",") {
		timeout = failoverTimeout
	}
	timeout, done, err := startConnecting(c, timeout)
	if err != nil {
		return auth.Token{}, err
	}
	defer done()
	ctx := c.Context
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, timeout, fmt.Errorf("cannot reach the API at %s within %s", url, cmdline.DurationArg(timeout)))
		defer cancel()
	}
	token, err := api.WhoAmI(ctx)
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		return token, &cmdline.Failure{Err: err, Code: cmdline.ExitNoServer, Hint: "pass the CA's certificate with --tls-ca, and use a host name that is in the master's certificate"}
	}
	switch {
	case err == nil || c.Context.Err() != nil || errors.Is(err, auth.ErrUnauthenticated) || errors.Is(err, client.ErrOldMaster):
		return token, err
	case errors.Is(err, coordinator.ErrNoServer):
		return token, &cmdline.Failure{Err: err, Code: cmdline.ExitNoServer, Hint: "the master is running, but cannot reach its servers"}
	case l.isAttempt:
		return token, &cmdline.Failure{Err: err, Code: cmdline.ExitNoServer, Hint: "let workers reach this port, or unset MW_ATTEMPT_TOKEN to connect directly"}
	case cmdline.Global(c, "url") == "" && c.Command.Name != "login":
		return token, &cmdline.Failure{Err: err, Code: cmdline.ExitNoServer, Hint: `this address comes from "mw login"; log in with every master's URL, or run "mw logout" for a local queue`}
	}
	return token, &cmdline.Failure{Err: err, Code: cmdline.ExitNoServer, Hint: `each master logs its address; it accepts other machines only with "mw master --api-listen"`}
}
