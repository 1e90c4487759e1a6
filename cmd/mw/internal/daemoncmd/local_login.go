package daemoncmd

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

// The Python and TypeScript libraries use only the HTTP API. A queue without credentials on loopback therefore keeps
// its URL, its certificate and an administrator token in a file that only its owner can read. That account can already
// create any token.

// needsLocalLogin reports whether a master has no credentials, and uses only loopback for its API and its servers.
func needsLocalLogin(c *cli.Context, servers coordinator.Config, url string) bool {
	isRemote := func(addr string) bool {
		host, _, _ := net.SplitHostPort(addr)
		return !cmdline.IsLoopback(host)
	}
	api, isPlain := strings.CutPrefix(url, "http://")
	_, file, _ := connect.AccessFile(c)
	hasCredentials := file != nil || cmdline.Global(c, "tls-cert") != ""
	return isPlain && !hasCredentials && !isRemote(api) && !slices.ContainsFunc(servers.Servers, isRemote) && cmdline.StateDir() != ""
}

// offerLocalLogin stores a login for a master's API, until the returned function is called. If another process with the
// same state directory has stored its login, this master takes over when that process exits.
func offerLocalLogin(ctx context.Context, servers coordinator.Config, login connect.Login, log zerolog.Logger) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var offering sync.Mutex     // is held while the login may exist
	servers.Log = zerolog.Nop() // The master's own session reports outages.
	go func() {                 // returns when ctx is done, unless it is still waiting for the lock
		unlock, err := lockLocalLogin(0)
		defer unlock()
		offering.Lock()
		defer offering.Unlock()
		if err == nil && ctx.Err() == nil {
			login.Token, err = masterToken(ctx, servers)
		}
		switch {
		case ctx.Err() != nil:
		case err != nil:
			log.Warn().Err(err).Msg("cannot store a token for local programs; they need MW_URL and MW_TOKEN")
		default:
			defer storeLocalLogin(login)()
			<-ctx.Done()
		}
	}()
	return func() {
		cancel()
		offering.Lock()
		defer offering.Unlock()
	}
}

// lockLocalLogin takes the lock of the process that provides the login. The flags are those of flock(2). The unlock
// function is never nil.
func lockLocalLogin(flags int) (unlock func(), err error) {
	dir := cmdline.StateDir()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return func() {}, err
	}
	f, err := os.OpenFile(filepath.Join(dir, "dev-login.lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return func() {}, err
	}
	for err = syscall.EINTR; errors.Is(err, syscall.EINTR); {
		err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|flags)
	}
	return func() { f.Close() }, err
}

// storeLocalLogin writes the login file, and returns a function that removes it.
func storeLocalLogin(login connect.Login) (withdraw func()) {
	if login.Pin == "" && strings.HasPrefix(login.URL, "http://") { // Clients would trust any process on the port.
		return func() {}
	}
	path := connect.DevLoginPath()
	if err := login.Save(path); err != nil {
		console.Notef("warning: the API token was not stored: %v", err)
	}
	return func() {
		if stored, _ := connect.ReadLogin(path); stored == login { // Another "mw dev" may have replaced the file.
			os.Remove(path)
		}
	}
}

// masterToken returns the token of the masters that have this state directory. Its name differs from that of other
// masters, so that they do not revoke each other's tokens.
func masterToken(ctx context.Context, servers coordinator.Config) (string, error) {
	dir, err := filepath.Abs(cmdline.StateDir())
	if err != nil {
		return "", err
	}
	// After an upgrade, a master counts the owners before its election. The owner of this token must not be among them.
	sessions := coordinator.NewClient(servers)
	defer sessions.Close()
	awaitElection := func(s *coordinator.Session) error { return s.AwaitExists(ctx, task.MasterPath) }
	if err := zkretry.Reconnecting(sessions.Session).Do(ctx, awaitElection); err != nil {
		return "", err
	}
	hostname, _ := os.Hostname()
	place := sha256.Sum256([]byte(hostname + ":" + dir))
	t := keptToken{name: fmt.Sprintf("local-%x", place[:3]), path: filepath.Join(dir, "master-token.json")}
	t.owner = auth.UIToken(caller.LocalUser(task.CheckOwner)).Owner // A worker would decline a second owner's commands.
	return t.load(ctx, servers)
}

// devToken returns the token of "mw dev". It is kept with the data, or in the state directory if dataDir is empty
// because the data is temporary.
func devToken(ctx context.Context, servers coordinator.Config, dataDir string) (string, error) {
	t := keptToken{name: "dev", outlastsData: dataDir == ""}
	if u, err := user.Current(); err == nil && task.CheckOwner(u.Username) == nil {
		t.owner = u.Username
	}
	if dir := cmp.Or(dataDir, cmdline.StateDir()); dir != "" {
		t.path = filepath.Join(dir, "dev-token.json")
	}
	return t.load(ctx, servers)
}

// A keptToken is an administrator token that stays the same, so that running workers and clients survive a restart.
type keptToken struct {
	name         string
	owner        string // the default is the name
	path         string // the file with the secret; may be empty
	outlastsData bool   // the servers start empty, so the token is created again with the same secret
}

// load returns the token's secret. It replaces a missing token, and a token that the data records as revoked.
func (t keptToken) load(ctx context.Context, servers coordinator.Config) (string, error) {
	sessions := coordinator.NewClient(servers)
	defer sessions.Close()
	tokens, token := auth.Store{Sessions: sessions, Series: t.name}, auth.Token{Name: t.name, Owner: t.owner, Role: auth.Admin}
	if kept, _ := connect.ReadLogin(t.path); t.outlastsData {
		tokens.Secret = kept.Token
	} else if kept.Token != "" {
		if _, err := sessions.Session(ctx); err != nil { // The server may still be starting.
			return "", err
		}
		if _, err := auth.NewVerifier(sessions).Verify(ctx, kept.Token); err == nil {
			return kept.Token, nil
		}
	}
	if err := tokens.RevokeToken(ctx, token.Name); err != nil && !errors.Is(err, auth.ErrNoToken) {
		return "", err
	}
	secret, err := tokens.CreateToken(ctx, token)
	if err != nil {
		return "", err
	}
	if err := (connect.Login{Token: secret}).Save(t.path); err != nil {
		console.Notef("warning: the API token will change after a restart: %v", err)
	}
	return secret, nil
}
