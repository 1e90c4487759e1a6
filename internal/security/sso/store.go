package sso

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/fieldsize"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
)

// Path is the znode with the [Settings]. Every sign-in increments its version, so concurrent sign-ins lose no secret,
// and no sign-in applies rules that have been replaced.
const Path = auth.SignInGuardPath

// ErrNoSecret means that new settings lack a client secret, and that no stored secret applies.
var ErrNoSecret = errors.New("a new issuer or client ID needs its client secret")

// A Manager reads and changes the settings. [Store] and the API client implement it.
type Manager interface {
	SSO(ctx context.Context) (Settings, error)
	SetSSO(ctx context.Context, s Settings) error
	DisableSSO(ctx context.Context) error
}

// A Store keeps the settings in ZooKeeper, and records changes and sign-ins in the audit log. With access files, it
// requires the master role.
type Store struct {
	Sessions *coordinator.Client
	Log      zerolog.Logger // receives a warning if the audit log cannot be written
}

// stored is the content of the znode at Path.
type stored struct {
	Settings
	data    []byte // nil if the znode is missing
	version int32
}

func read(ctx context.Context, s *coordinator.Session) (stored, error) {
	if err := s.Sync(ctx, "/"); err != nil {
		return stored{}, err
	}
	data, stat, err := s.Get(ctx, Path)
	if errors.Is(err, coordinator.ErrNoNode) {
		return stored{}, nil
	}
	current := stored{data: append([]byte{}, data...), version: stat.Version}
	if json.Unmarshal(data, &current.Settings) != nil || current.Validate() != nil {
		current.Settings = Settings{} // A damaged record grants nothing, and can be replaced.
	}
	return current, err
}

// Read returns the current settings, including the client secret.
func Read(ctx context.Context, s *coordinator.Session) (Settings, error) {
	current, err := read(ctx, s)
	if err != nil {
		return Settings{}, fmt.Errorf("read the settings of single sign-on: %w", err)
	}
	return current.Settings, nil
}

// SSO returns the current settings, without the client secret.
func (st Store) SSO(ctx context.Context) (Settings, error) {
	s, err := st.Sessions.Session(ctx)
	if err != nil {
		return Settings{}, err
	}
	settings, err := Read(ctx, s)
	settings.ClientSecret = ""
	return settings, err
}

// SetSSO replaces the settings. It writes nothing if they are unchanged, and does not contact the provider.
func (st Store) SetSSO(ctx context.Context, settings Settings) error {
	if err := cmp.Or(fieldsize.Check(&settings), settings.Validate()); err != nil {
		return err
	}
	detail := fmt.Sprintf("client %s, redirect URL %s", settings.ClientID, settings.RedirectURL)
	for _, r := range settings.Rules {
		detail += "; " + r.String()
	}
	return st.update(ctx, audit.Entry{Action: "sso set", Target: settings.Issuer, Detail: detail}, func(old Settings) (Settings, error) {
		next := settings
		if next.ClientSecret == "" && next.Issuer == old.Issuer && next.ClientID == old.ClientID {
			next.ClientSecret = old.ClientSecret // Another issuer must not receive this secret.
		}
		if next.ClientSecret == "" {
			return next, ErrNoSecret
		}
		return next, nil
	})
}

// DisableSSO erases the settings. Existing tokens stay valid.
func (st Store) DisableSSO(ctx context.Context) error {
	// The znode stays, so that its version never repeats.
	return st.update(ctx, audit.Entry{Action: "sso off"}, func(Settings) (Settings, error) { return Settings{}, nil })
}

func (st Store) update(ctx context.Context, entry audit.Entry, change func(old Settings) (Settings, error)) error {
	isChanged := false
	err := st.retry().Run(ctx, func(s *coordinator.Session, inDoubt bool) error {
		// In a new queue, this sets up access control. Otherwise the znode could be created without an ACL.
		if err := s.EnsureTree(ctx); err != nil {
			return err
		}
		current, err := read(ctx, s)
		if err != nil {
			return err
		}
		next, err := change(current.Settings)
		if err != nil {
			return err
		}
		data, _ := json.Marshal(next) // Settings always encode.
		isSame := bytes.Equal(data, current.data) || current.data == nil && !next.IsOn()
		isChanged = !isSame || inDoubt
		switch {
		case isSame:
		case current.data == nil:
			_, err = s.Create(ctx, Path, data, coordinator.Persistent)
		default:
			_, err = s.Set(ctx, Path, data, current.version)
		}
		return err
	})
	if isChanged {
		st.audit().RecordOutcome(ctx, err, entry)
	}
	if err != nil {
		return fmt.Errorf("change single sign-on: %w", err)
	}
	return nil
}

// SignIn applies the rules to a verified identity, and returns a new secret of the person's token. If no rule matches,
// it ends the person's earlier secrets, and the error wraps [ErrRefused].
func (st Store) SignIn(ctx context.Context, id Identity) (secret string, _ error) {
	var plan auth.SignInPlan
	var refusal error
	isNewGrant := false // in any try, because a lost reply hides the first one
	err := st.retry().Run(ctx, func(s *coordinator.Session, inDoubt bool) error {
		current, err := read(ctx, s)
		if err != nil {
			return err
		}
		if current.Issuer != id.Issuer {
			return fmt.Errorf("%w: the settings of single sign-on have changed; sign in again", ErrRefused)
		}
		var rule Rule
		if rule, refusal = current.match(id); refusal != nil {
			plan, err = auth.PlanSignOut(ctx, s, id.person())
		} else {
			wanted := auth.Token{Owner: rule.Owner, Role: rule.Role, Scope: rule.Scope, Person: id.person()}
			plan, err = auth.PlanSignIn(ctx, s, wanted, id.Nickname)
		}
		if err != nil || len(plan.Ops) == 0 {
			return err
		}
		isNewGrant = plan.IsNewGrant || isNewGrant && inDoubt
		if _, err := s.Create(ctx, task.TokensPath, nil, coordinator.Persistent); err != nil && !errors.Is(err, coordinator.ErrNodeExists) {
			return err
		}
		_, err = s.Multi(ctx, append(plan.Ops, coordinator.SetOp(Path, current.data, current.version))...)
		return err
	})
	if err != nil {
		return "", err
	}
	t := plan.Token
	ctx = caller.With(ctx, caller.Identity{Name: t.Owner, Token: t.Name, Verified: true})
	switch {
	case refusal == nil && isNewGrant: // The log keeps this entry longer than those of sign-ins.
		st.audit().Record(ctx, "sso grant", t.Name, fmt.Sprintf("%s, subject %s", t.Rights(), id.Subject))
		fallthrough
	case refusal == nil:
		st.audit().Record(ctx, audit.SignIn, t.Name, t.Person.Email)
	case len(plan.Ops) > 0:
		st.audit().Record(ctx, "sso refuse", t.Name, "no rule matches; the earlier sign-ins have ended")
	}
	return plan.Secret, refusal
}

func (st Store) retry() zkretry.Loop {
	return zkretry.Reconnecting(st.Sessions.Session, zkretry.WriteConflicts...)
}

func (st Store) audit() audit.Log { return audit.Log{Sessions: st.Sessions, Log: st.Log} }
