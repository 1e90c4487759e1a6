package worker

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"
	"golang.org/x/sys/unix"

	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/worker/account"
	"github.com/mwqueue/mw/worker/internal/progress"
)

// standIn is the account against which a worker with [Config].RunAsOwner but without RunAs checks
// its directories at start-up. No command runs as this account.
const standIn = "65534:65534"

// accountAge is how long the result of an account lookup is used.
const accountAge = 30 * time.Second

// A commandUser is a Unix account that runs commands, with the resources that are specific to it.
type commandUser struct {
	account *account.Account // nil for the worker's own user
	env     []string         // the base environment
	sockets *progress.Sockets

	isAllocated bool // the cluster has allocated the account to an owner
}

// runAs returns the account that runs the attempt's command, or nil for the worker's own user.
func (g *grant) runAs() *account.Account {
	if g.user == nil {
		return nil
	}
	return g.user.account
}

// A userTable chooses the user that runs a command. It is safe for concurrent use.
type userTable struct {
	cfg   *Config
	dir   *directory
	fixed commandUser // the user of the commands that do not get an owner's account

	lookups      singleflight.Group
	removals     sync.Map // the known seal.OwnerHistory, by owner
	ids          sync.Map // the allocated Unix IDs, by holder
	unregistered sync.Map // the allocated Unix IDs that the worker has failed to add to /etc/passwd

	mu      sync.Mutex
	owners  map[string]ownerLookup
	sockets map[uint32]*progress.Sockets // by UID
}

type ownerLookup struct {
	user *commandUser
	err  error
	at   time.Time
}

func newUserTable(cfg *Config, dir *directory) *userTable {
	return &userTable{
		cfg: cfg, dir: dir,
		fixed:  commandUser{account: dir.runAs, env: cfg.Env, sockets: progress.NewSockets(dir.id, cfg.Dir, dir.runAs, cfg.Log)},
		owners: make(map[string]ownerLookup), sockets: make(map[uint32]*progress.Sockets),
	}
}

// choose sets a.user to the account of the verified owner, if the mode gives owners their own accounts.
// If this machine cannot use the account, the error is a refusal that lets another worker try the task.
func (t *userTable) choose(ctx context.Context, a *attempt, mode inventory.AccountMode) error {
	var err error
	user := &t.fixed
	switch {
	case !mode.SeparatesOwners():
	case a.owner != "" && mode == inventory.AccountsIsolated:
		user, err = t.allocated(ctx, a)
	case a.owner == inventory.AdminOwner:
		user, err = t.ofAdmin(ctx, a)
	case a.owner != "":
		user, err = t.existing(a.owner)
	case t.cfg.RunAs == "":
		err = t.decline(fmt.Errorf(`%w; use "mw login", or start the worker with --run-as USER for such tasks`, seal.ErrUnsealed))
	}
	if err == nil {
		a.user = user
	}
	return err
}

// decline returns the refusal for an account that this machine cannot use.
func (t *userTable) decline(cause error) error {
	return refusal{Err: localError{fmt.Errorf("worker %s runs tasks as their owners, but %w", t.cfg.Name, cause)}}
}

// allocated returns the account that the cluster has allocated to the attempt's owner.
func (t *userTable) allocated(ctx context.Context, a *attempt) (*commandUser, error) {
	holder, err := t.holderOf(ctx, a)
	if err != nil {
		return nil, err
	}
	id, err := t.allocatedID(ctx, a.session, holder)
	if err != nil {
		return nil, err
	}
	user, err := t.cached(inventory.AccountsIsolated, holder, func() (*commandUser, error) { return t.prepareAllocated(holder, id) })
	if err != nil {
		return nil, err
	}
	if user, err = t.withPrivateDirs(*user); err != nil {
		return nil, t.decline(err)
	}
	return user, nil
}

// existing returns the machine's account with the given name.
func (t *userTable) existing(name string) (*commandUser, error) {
	return t.cached(inventory.AccountsExisting, name, func() (*commandUser, error) { return t.prepareExisting(name) })
}

// ofAdmin is like existing for [inventory.AdminOwner]. That owner is not a person, so a cluster that manages its accounts
// allocates one if the machine has none.
func (t *userTable) ofAdmin(ctx context.Context, a *attempt) (*commandUser, error) {
	settings, err := inventory.ReadAccounts(ctx, a.session)
	if err != nil {
		return nil, err
	}
	if settings.AdminAccount != "" {
		return t.existing(settings.AdminAccount)
	}
	user, err := t.existing(a.owner)
	if errors.Is(err, account.ErrNoAccount) && settings.Mode != inventory.AccountsUnset && t.cfg.RunAs != "" {
		return t.allocated(ctx, a)
	}
	return user, err
}

// cached returns an owner's user, and calls prepare unless it has a recent result. Any error is a refusal.
func (t *userTable) cached(mode inventory.AccountMode, owner string, prepare func() (*commandUser, error)) (*commandUser, error) {
	name := string(mode) + "/" + owner
	found, _, _ := t.lookups.Do(name, func() (any, error) {
		t.mu.Lock()
		l, ok := t.owners[name]
		t.mu.Unlock()
		if !ok || time.Since(l.at) > accountAge {
			l.user, l.err = prepare()
			l.at = time.Now()
			t.mu.Lock()
			t.owners[name] = l
			t.mu.Unlock()
		}
		return l, nil
	})
	l := found.(ownerLookup)
	if l.err != nil {
		return nil, t.decline(l.err)
	}
	return l.user, nil
}

// prepareExisting looks up the machine's account with an owner's name.
func (t *userTable) prepareExisting(name string) (*commandUser, error) {
	a, err := account.FindPerson(name)
	if err != nil {
		return nil, err
	}
	if t.cfg.RunAs != "" && a.UID == t.fixed.account.UID {
		return nil, fmt.Errorf("%s is also its --run-as user, as which unverified tasks run", name)
	}
	return t.prepareAccount(a)
}

// prepareAccount checks that an owner's account cannot take over the worker.
func (t *userTable) prepareAccount(a *account.Account) (*commandUser, error) {
	if t.cfg.KeyFile != "" && a.Do(func() error { return a.Access(t.cfg.KeyFile, unix.R_OK) }) == nil {
		return nil, fmt.Errorf("%s can read the worker's key and so every secret; run chmod 600 %s", a.Name, t.cfg.KeyFile)
	}
	env, err := environFor(a, t.cfg.Env)
	if err = errors.Join(err, t.dir.checkFor(a, t.cfg.Keep)); err != nil {
		return nil, err
	}
	return &commandUser{account: a, env: env, sockets: t.socketsOf(a)}, nil
}

// socketsOf returns the progress sockets of an owner's account.
func (t *userTable) socketsOf(a *account.Account) *progress.Sockets {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.sockets[a.UID] == nil {
		t.sockets[a.UID] = progress.NewSockets(t.dir.id+"-"+strconv.Itoa(int(a.UID)), t.cfg.Dir, a, t.cfg.Log)
	}
	return t.sockets[a.UID]
}

// checkFor returns an error unless the account can reach its scratch directories, and can neither
// replace the worker's directories nor read stored output.
func (d *directory) checkFor(a *account.Account, keep string) error {
	err := errors.Join(a.MakeWay(filepath.Join(d.path, "scratch")), a.CheckFixed(d.outputDir))
	if err == nil && keep != "" {
		err = a.CheckFixed(keep)
	}
	if err == nil && a.Do(func() error { return a.Access(d.outputDir, unix.X_OK) }) == nil {
		err = fmt.Errorf("%s can read the files of other owners; run chmod 700 %s", a.Name, d.outputDir)
	}
	return err
}

func (t *userTable) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.fixed.sockets.Close()
	for _, s := range t.sockets {
		s.Close()
	}
}

// runAsText describes the users that run commands, for "mw doctor". It is "" for the worker's user.
func (c *Config) runAsText() string {
	if c.RunAsOwner {
		return "the task's owner"
	}
	return c.RunAs
}
