package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/openid"
	"github.com/mwqueue/mw/internal/security/sso"
	"github.com/mwqueue/mw/internal/sys/certexpiry"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func (q *Queue) collectTokens(ctx context.Context, s *coordinator.Session, _ *submit.Client) (err error) {
	q.tokens, err = auth.ReadTokens(ctx, s)
	if q.tokensHidden = errors.Is(err, coordinator.ErrNoAuth); q.tokensHidden {
		return nil
	}
	return err
}

func findExpiringTokens(f *Facts) (found []Finding, known bool) {
	if f.Queue == nil || f.Queue.tokensHidden {
		return nil, false
	}
	for _, t := range f.Queue.tokens {
		left := t.Expires.Sub(f.Now)
		if !t.NeedsRenewal(f.Now) || !certexpiry.Due(t.Created, t.Expires, f.Now) {
			continue
		}
		found = append(found, Finding{
			About: t.Name, Text: fmt.Sprintf("the %s token %s %s", t.Role, t.Name, expiryText(left)),
			Do: "replace it with mw token create NEW --replaces " + t.Name + ", then run mw token revoke " + t.Name,
		})
	}
	return found, true
}

// providerTimeout keeps a silent identity provider from using up the time of the other checks.
const providerTimeout = 3 * time.Second

func (q *Queue) collectProvider(ctx context.Context, s *coordinator.Session, _ *submit.Client) error {
	settings, err := sso.Read(ctx, s)
	if errors.Is(err, coordinator.ErrNoAuth) { // The tokens are then hidden too.
		return nil
	}
	if q.issuer = settings.Issuer; settings.IsOn() {
		ctx, cancel := context.WithTimeout(ctx, providerTimeout)
		defer cancel()
		q.providerProblem = openid.Check(ctx, settings.Issuer)
	}
	return err
}

func findProviderProblem(f *Facts) (found []Finding, known bool) {
	if f.Queue == nil || f.Queue.tokensHidden {
		return nil, false
	}
	if err := f.Queue.providerProblem; err != nil {
		found = append(found, Finding{
			About: f.Queue.issuer, Text: fmt.Sprintf("people cannot sign in: %v", err),
			Do: "check that the masters reach the provider and trust its certificate, or correct the issuer with mw sso set",
		})
	}
	return found, true
}

// A secretUse is a schedule or a waiting task that needs a secret.
type secretUse struct{ user, owner, name string }

func secretUses(user string, spec task.Spec) (uses []secretUse) {
	for _, variable := range sortedKeys(spec.Secrets) {
		if !slices.Contains(spec.OptionalSecrets, variable) {
			uses = append(uses, secretUse{user, spec.Owner, spec.Secrets[variable]})
		}
	}
	return uses
}

// maxSecrets limits the secrets that are looked up.
const maxSecrets = 100

// collectSecrets finds the missing secrets of the collected schedules and tasks. It reads no value.
func (q *Queue) collectSecrets(ctx context.Context, s *coordinator.Session) error {
	var uses []secretUse
	for _, schedule := range q.Schedules {
		if spec, err := task.ParseSpec([]byte(schedule.Spec)); err == nil && !schedule.Paused {
			uses = append(uses, secretUses("schedule "+schedule.Name, spec)...)
		}
	}
	for _, t := range q.waiting {
		uses = append(uses, secretUses("task "+t.ID.Short(), t.Spec)...)
	}
	seen := make(map[string]bool)
	for _, use := range uses {
		path := secret.Path(use.owner, use.name)
		if seen[path] || len(seen) == maxSecrets || secret.CheckName(use.name) != nil {
			continue
		}
		seen[path] = true
		_, exists, err := s.Exists(ctx, secret.Path("", use.name))
		if err == nil && !exists && task.CheckOwner(use.owner) == nil {
			_, exists, err = s.Exists(ctx, path)
		}
		switch {
		case errors.Is(err, coordinator.ErrNoAuth): // only an existing znode has an ACL
		case err != nil:
			return err
		case !exists:
			q.missingSecrets = append(q.missingSecrets, use)
		}
	}
	return nil
}

func findMissingSecrets(f *Facts) (found []Finding, known bool) {
	for _, use := range f.Queue.missingSecrets {
		found = append(found, Finding{
			About: use.name, Text: fmt.Sprintf("%s needs the secret %s, which does not exist", use.user, use.name),
			Do: "mw secret set " + use.name,
		})
	}
	return found, true
}
