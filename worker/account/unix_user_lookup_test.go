package account

import "testing"

func TestSystemAccountsAreNotPeople(t *testing.T) {
	for _, tc := range []struct {
		defs string
		uid  uint32
		want bool
	}{
		{"", 0, false}, {"", 999, false}, {"", 1000, true}, {"", 61184, false}, {"", 65534, false}, {"", 1_500_000_000, true}, {"", 1<<32 - 1, false},
		{"#UID_MIN 1\nSYS_UID_MIN 100\nUID_MIN\t 500\n", 500, true}, {"UID_MIN 500", 499, false}, {"UID_MIN 0", 0, false}, {"UID_MIN x", 999, false},
	} {
		if err := checkPerson(&Account{Name: "ann", UID: tc.uid}, "ann", firstPersonUID(tc.defs)); (err == nil) != tc.want {
			t.Errorf("%+v: %v", tc, err)
		}
	}
	if checkPerson(&Account{Name: "ann", UID: 1001}, "1001", 1000) == nil {
		t.Error("the owner 1001 selects the account with that UID")
	}
}
