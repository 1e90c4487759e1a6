package command

import (
	"encoding/hex"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mwqueue/mw/zkserver/tree"
)

// TestCommandEncoding pins the encoding of each kind, because existing logs depend on it.
func TestCommandEncoding(t *testing.T) {
	tests := []struct {
		name  string
		cmd   Command
		bytes string
	}{
		{"create", Command{Kind: CreateSession, Session: 1 << 56, Timeout: time.Second}, "02" + "0100000000000000" + "000003e8"},
		{"attach", Command{Kind: AttachSession, Session: 2, Timeout: time.Minute, Attach: 3}, "09" + "0000000000000002" + "0000ea60" + "00000003"},
		{"expire", Command{Kind: ExpireSession, Session: 2, Attach: 3, Term: 5}, "08" + "0000000000000002" + "00000003" + "0000000000000005"},
		{"key", Command{Kind: SetSecret, Secret: []byte{1, 2}}, "05" + "0102"},
		{"request", Command{Kind: Request, Session: 2, Attach: 3, Rules: tree.EnforceQuota | tree.NoX509, Identities: []byte("ab"), Frame: []byte("xyz")},
			"06" + "0000000000000002" + "00000003" + "14" + "026162" + "78797a"},
		{"large multi", Command{Kind: LargeMulti, Session: 2, Attach: 3, Rules: tree.NoX509, Identities: []byte("ab"), Frame: []byte("xyz")},
			"0a" + "0000000000000002" + "00000003" + "04" + "026162" + "78797a"},
		{"sweep", Command{Kind: ExpireNode, Node: tree.Expire{Path: "/c", Unused: 256}}, "07" + "0000000000000100" + "2f63"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := hex.EncodeToString(tt.cmd.Append(nil)); got != tt.bytes {
				t.Errorf("written as %s, want %s", got, tt.bytes)
			}
			checkCommand(t, tt.bytes, tt.cmd)
		})
	}
}

// TestLegacyRequestGetsLegacyRules checks that a request of command kind 1 is replayed with
// containers, TTL znodes and quotas disabled.
func TestLegacyRequestGetsLegacyRules(t *testing.T) {
	checkCommand(t, "01"+"0000000000000002"+"00000003"+"026162"+"78797a",
		Command{Kind: Request, Session: 2, Attach: 3, Rules: oldRules, Identities: []byte("ab"), Frame: []byte("xyz")})
}

// TestLegacyExpiryMatchesAnyTerm covers command kind 4, a session expiry that standalone servers
// wrote without a term.
func TestLegacyExpiryMatchesAnyTerm(t *testing.T) {
	checkCommand(t, "04"+"0000000000000002"+"00000003", Command{Kind: ExpireSession, Session: 2, Attach: 3})
}

// TestLegacyAttachMatchesAnyCount covers command kind 3, a session attach without a reconnect
// count. Only standalone servers wrote this kind, so no competing attach could be in flight.
func TestLegacyAttachMatchesAnyCount(t *testing.T) {
	checkCommand(t, "03"+"0000000000000002"+"0000ea60", Command{Kind: AttachSession, Session: 2, Timeout: time.Minute, AnyAttach: true})
}

func checkCommand(t *testing.T, in string, want Command) {
	t.Helper()
	b, err := hex.DecodeString(in)
	if err != nil {
		t.Fatal(err)
	}
	got, err := Parse(b)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got, cmp.Exporter(nil)); diff != "" {
		t.Errorf("read (-want +got):\n%s", diff)
	}
}

func FuzzCommand(f *testing.F) {
	f.Add([]byte("\x01\x00\x00\x00\x00\x00\x00\x00\x02\x00\x00\x00\x03\x02abxyz"))
	f.Add([]byte("\x06\x00\x00\x00\x00\x00\x00\x00\x02\x00\x00\x00\x03\x14\x02abxyz"))
	f.Add([]byte("\x08\x00\x00\x00\x00\x00\x00\x00\x02\x00\x00\x00\x03\x00\x00\x00\x00\x00\x00\x00\x05"))
	f.Add([]byte("\x07\x00\x00\x00\x00\x00\x00\x01\x00/c"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if cmd, err := Parse(b); err == nil && cmd.Rules != oldRules && !cmd.AnyAttach {
			again, err := Parse(cmd.Append(nil))
			if diff := cmp.Diff(cmd, again, cmp.Exporter(nil)); err != nil || diff != "" {
				t.Errorf("%v\n%s", err, diff)
			}
		}
	})
}

// TestCheckRejectsNewerAndMalformedCommands covers unknown kinds and invalid encodings.
func TestCheckRejectsNewerAndMalformedCommands(t *testing.T) {
	good := Command{Kind: Request, Session: 2, Rules: tree.AllRules | ReconfigEnabled, Frame: []byte("xyz")}
	garbled := good
	garbled.Identities = []byte{9}
	for name, b := range map[string][]byte{
		"empty": {}, "kind": append([]byte{byte(latestKind) + 1}, make([]byte, 20)...), "identities": garbled.Append(nil),
	} {
		if Check(b) == nil {
			t.Errorf("%s: taken", name)
		}
	}
	if err := Check(good.Append(nil)); err != nil {
		t.Error(err)
	}
}
