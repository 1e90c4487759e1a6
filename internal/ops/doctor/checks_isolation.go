package doctor

import (
	"context"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/submit"
)

func (q *Queue) collectAccountMode(ctx context.Context, s *coordinator.Session, _ *submit.Client) (err error) {
	if q.accountMode, err = inventory.ReadAccountMode(ctx, s); err == nil {
		q.heirs, q.inheritsSharing, err = inventory.ReadHeirs(ctx, s)
	}
	return err
}

// ownersAccount is the RunAs that a worker with --run-as-owner reports.
const ownersAccount = "the task's owner"

// findSharedAccounts reports the workers on which one owner's task can act as another owner, unless the operator has
// chosen a shared account. The commands that a bound account keeps waiting are among the stuck tasks.
func findSharedAccounts(f *Facts) (found []Finding, known bool) {
	q := f.Queue
	if q.accountMode == inventory.AccountsShared && !q.inheritsSharing {
		return nil, true
	}
	hasOwners := len(q.tokens) > 0 || len(q.hosts) > 0 // "mw cluster init" creates a token.
	if q.accountMode == inventory.AccountsUnset && !hasOwners {
		return nil, !q.tokensHidden
	}
	var shared, old, reloaded, unpickling []string
	for _, w := range f.liveWorkers() {
		switch {
		case w.isRemote():
			if len(w.Owners) != 1 && slices.ContainsFunc(w.Handlers, auth.RunsSubmittedCode) {
				unpickling = append(unpickling, w.Instance)
			}
		case w.Commands != nil && !*w.Commands, w.Answer.Err != nil, w.Answer.RunAs == ownersAccount:
		case w.Answer.RunAs != "" && q.accountMode.SeparatesOwners():
			if q.accountMode == inventory.AccountsIsolated && w.Answer.LacksPrivateUmask {
				reloaded = append(reloaded, w.Instance)
			}
		case q.inheritsSharing && q.heirs.Includes(w.Registration.Name, w.Registration.Ticket):
			shared = append(shared, w.Instance)
		case !slices.Contains(w.Knows, placement.BindingCapability):
			old = append(old, w.Instance)
		}
	}
	note := func(names []string, text, do string) {
		if len(names) > 0 {
			slices.Sort(names)
			found = append(found, Finding{About: names[0], Text: text + joinNames(names), Do: do})
		}
	}
	const oneAccount = "all owners share one Unix account, so a task can read other owners' secrets and output: "
	note(shared, oneAccount, "run mw cluster accounts isolated on a server; if the owners trust each other, run mw cluster accounts shared")
	note(old, oneAccount, "upgrade these workers")
	note(reloaded, "workers that were reloaded from 1.2.0 lack the private umask, so a task can read other owners' files in /tmp: ",
		"restart these workers, or reload each of them while it runs no task")
	note(unpickling, oneAccount, "start one worker with --allow-pickle per owner, each with a token from mw token create NAME --role worker --for OWNER")
	return found, true
}
