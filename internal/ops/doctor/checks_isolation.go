package doctor

import (
	"context"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/submit"
)

// ownersAccount is the RunAs that a worker with --run-as-owner reports.
const ownersAccount = "the task's owner"

func (q *Queue) collectAccountMode(ctx context.Context, s *coordinator.Session, _ *submit.Client) (err error) {
	q.accountMode, err = inventory.ReadAccountMode(ctx, s)
	return err
}

// findSharedAccounts reports the workers on which one owner's task can act as another owner, unless the operator has
// chosen a shared account. The check "run-as" covers the workers that run commands as their own user.
func findSharedAccounts(f *Facts) (found []Finding, known bool) {
	q := f.Queue
	hasOwners := len(q.tokens) > 0 || len(q.hosts) > 0 // "mw cluster init" creates a token.
	if q.accountMode == inventory.AccountsShared || q.accountMode == inventory.AccountsUnset && !hasOwners {
		return nil, q.accountMode == inventory.AccountsShared || !q.tokensHidden
	}
	var shared, reloaded, unpickling []string
	for _, w := range f.liveWorkers() {
		switch {
		case w.isRemote():
			if len(w.Owners) != 1 && slices.ContainsFunc(w.Handlers, auth.RunsSubmittedCode) {
				unpickling = append(unpickling, w.Instance)
			}
		case w.Answer.RunAs == "" || w.Answer.RunAs == ownersAccount:
		case q.accountMode == inventory.AccountsUnset:
			shared = append(shared, w.Instance)
		case q.accountMode == inventory.AccountsIsolated && w.Answer.LacksPrivateUmask:
			reloaded = append(reloaded, w.Instance)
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
	note(reloaded, "workers that were reloaded from 1.2.0 lack the private umask, so a task can read other owners' files in /tmp: ",
		"restart these workers, or reload each of them while it runs no task")
	note(unpickling, oneAccount, "start one worker with --allow-pickle per owner, each with a token from mw token create NAME --role worker --for OWNER")
	return found, true
}
