package auth

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func TestEachRemovalStartsANewOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		sessions := coordinator.NewClient(coordinator.Config{Servers: []string{"memory:1"}, Dial: zktest.NewServer(t, zktest.InMemory).Dial})
		defer sessions.Close()
		store, verifier := Store{Sessions: sessions}, NewVerifier(sessions)
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		create := func() *Grant {
			secret, err := store.CreateToken(ctx, Token{Name: "laptop", Owner: "bob", Role: User})
			check(err)
			g, err := verifier.Verify(ctx, secret)
			check(err)
			return g
		}
		holders := make(map[seal.TokenID]string)
		for _, want := range []string{"bob", "bob#2", "bob#3"} {
			rotated := create()
			check(store.RevokeToken(ctx, "laptop")) // A revocation alone does not end the owner.
			g := create()
			if g.Holder() != want || !g.OwnsTask("bob", time.Now(), seal.Origin{Token: rotated.ID}) || g.OwnsTask("ann", time.Now(), seal.Origin{Token: g.ID}) {
				t.Errorf("the holder is %s, want %s with exactly its own tasks", g.Holder(), want)
			}
			if got := g.OwnsTask("bob", time.Now().Add(-time.Second), seal.Origin{}); got != (want == "bob") {
				t.Errorf("%s owns an earlier task: %t", want, got)
			}
			for token, holder := range holders {
				if got := g.removals.Holder("bob", token); got != holder || g.OwnsTask("bob", time.Now(), seal.Origin{Token: token}) {
					t.Errorf("a token of %s belongs to %s, or %s owns its tasks", holder, got, want)
				}
			}
			// The copy of an older task stays with its owner, even if no record lists the task's token.
			standIn, isRemoved := g.removals.TokenForCopy(time.Now().Add(-time.Hour), seal.Origin{Token: seal.NewTokenID("unlisted")})
			if got := g.removals.HolderOfTask("bob", time.Now(), seal.Origin{Token: standIn}); got != "bob" || isRemoved != (want != "bob") {
				t.Errorf("under %s, a copy of the first owner's task belongs to %s; removed: %t", want, got, isRemoved)
			}
			holders[rotated.ID], holders[g.ID] = want, want
			time.Sleep(time.Minute)
			check(store.RevokeToken(ctx, "laptop"))
			check(store.RecordRemoval(ctx, "bob"))
			check(store.RecordRemoval(ctx, "bob")) // A repetition changes nothing.
		}
	})
}
