package limits

import "testing"

func TestLedgerIgnoresALateRecord(t *testing.T) {
	var l Ledger
	l.Update(Backlog{Next: 102, Scopes: make([]BacklogEntry, 1)})
	for range maxStale {
		if l.Update(Backlog{Next: 2, Scopes: make([]BacklogEntry, 1)}); l.record.Next != 102 {
			t.Fatal("an older record replaced a newer one")
		}
	}
	if l.Update(Backlog{Next: 2, Scopes: make([]BacklogEntry, 1)}); l.record.Next != 2 {
		t.Error("the ledger never follows a counter that has gone back")
	}
}
