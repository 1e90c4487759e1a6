package master_test

import (
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/task"
)

func TestOnlyAnUpgradedClusterInheritsSharedAccounts(t *testing.T) {
	earlier, present := &task.Term{Master: "old:1", Version: "1.6.0"}, &task.Term{Master: "new:1", Knows: task.Words()}
	for name, tt := range map[string]struct {
		term   *task.Term
		mode   inventory.AccountMode
		owners []string

		wantMode    inventory.AccountMode
		wantSharing bool
	}{
		"new":                  {nil, "", []string{"ann", "bob"}, "", false},
		"restarted":            {present, "", []string{"ann", "bob"}, "", false},
		"without owners":       {earlier, "", nil, "", false},
		"without a mode":       {earlier, "", []string{"ann"}, inventory.AccountsShared, true},
		"isolated, one owner":  {earlier, inventory.AccountsIsolated, []string{"ann"}, inventory.AccountsIsolated, false},
		"isolated, two owners": {earlier, inventory.AccountsIsolated, []string{"ann", "bob"}, inventory.AccountsIsolated, true},
	} {
		t.Run(name, func(t *testing.T) {
			q, ctx := newCluster(t), t.Context()
			s, sessions := q.s, coordinator.NewClient(q.cfg)
			defer sessions.Close()
			q.must(inventory.WriteAccounts(ctx, s, inventory.AccountSettings{Mode: tt.mode}))
			if tt.term != nil {
				_, err := s.Set(ctx, task.AssignPath, tt.term.Encode(), coordinator.AnyVersion)
				q.must(err)
			}
			for _, owner := range tt.owners {
				_, err := auth.Store{Sessions: sessions}.CreateToken(ctx, auth.Token{Name: owner, Owner: owner, Role: auth.User})
				q.must(err)
			}
			_, err := s.Create(ctx, task.AssignmentsPath("old-0123abcd"), nil, coordinator.Persistent)
			q.must(err)
			q.leads(q.master())

			q.must(s.Sync(ctx, "/"))
			mode, err := inventory.ReadAccountMode(ctx, s)
			q.must(err)
			isSharing, err := inventory.PermitsSharing(ctx, s, "old", "")
			q.must(err)
			if mode != tt.wantMode || isSharing != tt.wantSharing {
				t.Errorf("got the mode %q and sharing %t, want %q and %t", mode, isSharing, tt.wantMode, tt.wantSharing)
			}
			if isSharing, err := inventory.PermitsSharing(ctx, s, "later", ""); err != nil || isSharing != (mode == inventory.AccountsShared) {
				t.Errorf("a later worker shares its account: %t (error: %v)", isSharing, err)
			}

			q.must(inventory.WriteAccounts(ctx, s, inventory.AccountSettings{Mode: inventory.AccountsIsolated}))
			if isSharing, err := inventory.PermitsSharing(ctx, s, "old", ""); err != nil || isSharing {
				t.Errorf("owners still share accounts after the choice of a mode (error: %v)", err)
			}
		})
	}
}
