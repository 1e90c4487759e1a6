package seal

import (
	"crypto/sha256"
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestSealNamesItsSubmitter(t *testing.T) {
	key, first, second, block := Key("key"), NewTokenID("first"), NewTokenID("second"), []byte("1\n")
	spec := task.Spec{Owner: "ann", Shell: "make", OnFailure: &task.Spec{Shell: "alert"}}
	plain, sealed := key.Seal(spec, [][]byte{block}, TokenID{}), key.Seal(spec, [][]byte{block}, first)
	for want, s := range map[TokenID]task.Spec{{}: plain, first: sealed, second: key.Transfer(sealed, second)} {
		if key.Verify(s) != nil || TokenOf(s.Seal) != want || TokenOf(s.OnFailure.Seal) != want || !CoversValues(s.Seal, 0, sha256.Sum256(block)) {
			t.Errorf("%s is not a valid seal of the token %x", s.Seal, want)
		}
		if task.DigestSpec(s.Encode()) != task.DigestSpec(spec.Encode()) {
			t.Errorf("the seal %s changes the digest", s.Seal)
		}
	}
	body, _, _ := split(sealed.Seal)
	sums, _ := splitValues(sealed.Seal)
	sealed.Seal = body + ".." + joinValues(sums, second)
	if key.Verify(sealed) == nil || key.Verify(key.Transfer(sealed, first)) == nil {
		t.Error("a seal with a replaced token is valid")
	}
}

func FuzzParseAttemptToken(f *testing.F) {
	key, want := Key("key"), Attempt{Owner: "ann", Assignment: "task-0000000001", Fence: 7}
	f.Add(key.AttemptToken(want))
	f.Add(Key("other").AttemptToken(Attempt{Owner: "bob"}))
	f.Fuzz(func(t *testing.T, token string) {
		if got, ok := key.ParseAttemptToken(token); ok && got != want || !ok && token == key.AttemptToken(want) {
			t.Errorf("%q gives %+v, %v", token, got, ok)
		}
	})
}
