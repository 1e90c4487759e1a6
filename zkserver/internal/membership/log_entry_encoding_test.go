package membership

import "testing"

func TestVersionRisesOnlyForTheMembersItWasProposedFor(t *testing.T) {
	m := foundedBy(7, 5, 6).FoundingState()
	n := Entry{Kind: EntryVersion, Term: 3, Base: BootstrapIndex, Version: 2}
	got, err := DecodeEntry(n.Encode())
	if err != nil || got.Base != n.Base || got.Version != n.Version {
		t.Fatalf("%+v, %v", got, err)
	}
	next, ok := m.RaiseVersion(12, n.Base, n.Version)
	if !ok || next.Version() != 2 || next.Index != 12 {
		t.Errorf("%+v, %v", next, ok)
	}
	changing, err := next.Reconfigure(14, membersOf(1, 2), false)
	if err != nil {
		t.Fatal(err)
	}
	if left, _, ok := changing.Take(15, Step{kind: stepAbandon, base: 14, servers: changing.Servers}, nil); !ok || left.Version() != 2 {
		t.Errorf("after a change of the members: %+v, %v", left, ok)
	}
	for name, tt := range map[string]struct {
		base    uint64
		version uint8
	}{"another base": {BootstrapIndex, 3}, "no later": {12, 2}, "an earlier one": {12, 1}} {
		if is, ok := next.RaiseVersion(13, tt.base, tt.version); ok || is != next {
			t.Errorf("%s was accepted", name)
		}
	}
}
