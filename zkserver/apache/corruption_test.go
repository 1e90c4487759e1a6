package apache_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/adler32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/zkserver/apache"
)

// TestTruncatedLogYieldsPrefix truncates the log at every length.
func TestTruncatedLogYieldsPrefix(t *testing.T) {
	whole := read(t, golden)
	size := 0
	copyOf(t, "log.1", func(b []byte) []byte { size = len(b); return b })
	last := int64(-1)
	for n := range size {
		s, err := apache.Read(copyOf(t, "log.1", func(b []byte) []byte { return b[:n] }), "")
		if err != nil {
			t.Fatalf("cut at %d: %v", n, err)
		}
		if s.Zxid < last || s.Zxid > whole.Zxid {
			t.Fatalf("cut at %d: zxid %d after %d", n, s.Zxid, last)
		}
		if strings.Contains(fmt.Sprint(s.Warnings), "damaged") {
			t.Errorf("cut at %d: %q", n, s.Warnings)
		}
		last = s.Zxid
	}
}

// TestLongCorruptByteNeverYieldsWrongData corrupts every byte of both files. Read must fail, or return
// a state without the affected transactions.
func TestLongCorruptByteNeverYieldsWrongData(t *testing.T) {
	whole := read(t, golden)
	for _, name := range []string{"log.1", "snapshot.0"} {
		size := 0
		copyOf(t, name, func(b []byte) []byte { size = len(b); return b })
		for i := range size {
			s, err := apache.Read(copyOf(t, name, func(b []byte) []byte { b[i] ^= 0x41; return b }), "")
			if err == nil && s.Zxid == whole.Zxid && fmt.Sprint(s.Znodes["/a"]) != fmt.Sprint(whole.Znodes["/a"]) {
				t.Fatalf("%s: byte %d changed data", name, i)
			}
		}
	}
}

// offsets returns the start offset of each transaction in a log, followed by the end offset of the
// last transaction.
func offsets(log []byte) []int {
	at := []int{16}
	for o := at[0]; o+12 < len(log); at = append(at, o) {
		size := int(binary.BigEndian.Uint32(log[o+8:]))
		if size == 0 {
			break
		}
		o += 12 + size + 1
	}
	return at
}

// Corruption in the middle of a log can look like the end of the log. Read must warn, because the
// transactions after the corruption were acknowledged.
func TestSkippedTransactionsProduceWarning(t *testing.T) {
	log, err := os.ReadFile(filepath.Join(golden, "version-2", "log.1"))
	if err != nil {
		t.Fatal(err)
	}
	at := offsets(log)
	for name, damage := range map[string]func(transaction []byte){
		"zeroed header":                   func(b []byte) { clear(b[:12]) },
		"zeroed transaction":              func(b []byte) { clear(b) },
		"length reaches into the padding": func(b []byte) { b[10] ^= 0x10 },
		"a length beyond the file":        func(b []byte) { b[8] ^= 1 },
	} {
		for i := range len(at) - 2 {
			s, err := apache.Read(copyOf(t, "log.1", func(b []byte) []byte {
				damage(b[at[i]:at[i+1]])
				return append(b, make([]byte, 8<<10)...)
			}), "")
			if err != nil {
				t.Fatalf("%s, transaction %d: %v", name, i+1, err)
			}
			want := fmt.Sprintf("offset %d: the log breaks off; the rest, up to transaction 0xb, is skipped", at[i])
			if s.Zxid != int64(i) || len(s.Warnings) != 1 || !strings.Contains(s.Warnings[0], want) {
				t.Errorf("%s, transaction %d: zxid %#x, warnings %q", name, i+1, s.Zxid, s.Warnings)
			}
		}
	}
}

func TestAnEpochMustBeginWithItsFirstTransaction(t *testing.T) {
	for zxid, missing := range map[uint64]bool{0x200000001: false, 0x200000002: true} {
		s, err := apache.Read(copyOf(t, "log.1", func(b []byte) []byte {
			at := offsets(b)
			last := b[at[len(at)-2] : at[len(at)-1]-1]
			binary.BigEndian.PutUint64(last[12+12:], zxid)
			binary.BigEndian.PutUint64(last, uint64(adler32.Checksum(last[12:])))
			return b
		}), "")
		if errors.Is(err, apache.ErrDamaged) != missing || !missing && (err != nil || s.Zxid != int64(zxid)) {
			t.Errorf("%#x after 0xa: %v", zxid, err)
		}
	}
}

func TestDamageNamesFileAndOffset(t *testing.T) {
	dir := copyOf(t, "log.1", func(b []byte) []byte { b[0xa0] ^= 1; return b })
	_, err := apache.Read(dir, "")
	if !errors.Is(err, apache.ErrDamaged) || !strings.Contains(err.Error(), filepath.Join(dir, "log.1")+": offset ") {
		t.Errorf("error %v", err)
	}
}

func TestFallsBackToOlderSnapshot(t *testing.T) {
	dir := copyOf(t, "", nil)
	if err := os.WriteFile(filepath.Join(dir, "snapshot.5"), []byte("ZKSN junk"), 0o600); err != nil {
		t.Fatal(err)
	}
	if s := read(t, dir); s.Zxid != 11 || len(s.Warnings) != 1 || !strings.Contains(s.Warnings[0], "snapshot.5") {
		t.Errorf("zxid %d, warnings %q", s.Zxid, s.Warnings)
	}
}

// The log may end before the corrupt snapshot's zxid, because a member that receives a snapshot
// from the leader does not log the snapshot's transactions.
func TestNoFallbackIfLogDoesNotReachCorruptSnapshot(t *testing.T) {
	for _, name := range []string{"snapshot.c", "snapshot.200000000"} {
		dir := copyOf(t, "", nil)
		if err := os.WriteFile(filepath.Join(dir, name), []byte("ZKSN junk"), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := apache.Read(dir, ""); !errors.Is(err, apache.ErrDamaged) || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestGapOrMissingLogErrorNamesCorruptSnapshot(t *testing.T) {
	for _, c := range []struct {
		name string
		log  func([]byte) []byte
		read func(dir string) (*apache.State, error)
	}{
		{"a gap", func(b []byte) []byte { at := offsets(b); return slices.Concat(b[:at[2]], b[at[5]:]) },
			func(dir string) (*apache.State, error) { return apache.Read(dir, "") }},
		{"no log", func([]byte) []byte { return nil }, apache.ReadSnapshot},
	} {
		dir := copyOf(t, "log.1", c.log)
		if err := os.WriteFile(filepath.Join(dir, "snapshot.5"), []byte("ZKSN junk"), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := c.read(dir); !errors.Is(err, apache.ErrDamaged) || !strings.Contains(err.Error(), "snapshot.5") {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

func TestGapErrorNamesBrokenLog(t *testing.T) {
	var later []byte
	dir := copyOf(t, "log.1", func(b []byte) []byte {
		at := offsets(b)
		later = slices.Concat(b[:at[0]], b[at[5]:])
		clear(b[at[2]:][:12])
		return b[:at[5]]
	})
	if err := os.WriteFile(filepath.Join(dir, "log.6"), later, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := apache.Read(dir, ""); !errors.Is(err, apache.ErrDamaged) || !strings.Contains(err.Error(), "log.1 breaks off at offset") {
		t.Errorf("error %v", err)
	}
}

func TestZeroedLastHeaderIsReportedAsDamage(t *testing.T) {
	s := read(t, copyOf(t, "log.1", func(b []byte) []byte {
		at := offsets(b)
		clear(b[at[len(at)-2]:][:12])
		return b
	}))
	if len(s.Warnings) != 1 || !strings.Contains(s.Warnings[0], "the file is damaged") {
		t.Errorf("warnings %q", s.Warnings)
	}
}

func TestMissingTransactionIsDetected(t *testing.T) {
	dir := copyOf(t, "log.1", func([]byte) []byte { return nil })
	b, err := os.ReadFile(filepath.Join(golden, "version-2", "log.1"))
	if err != nil {
		t.Fatal(err)
	}
	// Leave out the second transaction.
	second := bytes.Index(b, []byte("\x9e\x0d\x9d")) - 5
	third := bytes.Index(b, []byte("\x6c\x26\x0e\x9e")) - 4
	b = slices.Concat(b[:second], b[third:])
	if err := os.WriteFile(filepath.Join(dir, "log.1"), b, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := apache.Read(dir, ""); err == nil || !strings.Contains(err.Error(), "0x3 follows 0x1") {
		t.Errorf("error %v", err)
	}
}

// TestTruncatedLogMayBeFollowedByNewFile simulates a server that was killed and started a new log
// file. Read must fail if the truncation lost an acknowledged transaction.
func TestTruncatedLogMayBeFollowedByNewFile(t *testing.T) {
	b, err := os.ReadFile(filepath.Join(golden, "version-2", "log.1"))
	if err != nil {
		t.Fatal(err)
	}
	third := bytes.Index(b, []byte("\x6c\x26\x0e\x9e")) - 4
	rest := slices.Concat(b[:16], b[third:])
	for cut, want := range map[int]string{third: "", third + 20: "", third - 5: "0x3 follows 0x1"} {
		dir := copyOf(t, "log.1", func(b []byte) []byte { return b[:cut] })
		if err := os.WriteFile(filepath.Join(dir, "log.3"), rest, 0o600); err != nil {
			t.Fatal(err)
		}
		s, err := apache.Read(dir, "")
		if want != "" {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("cut at %d: %v", cut, err)
			}
			continue
		}
		if err != nil || s.Zxid != 11 {
			t.Errorf("cut at %d: %v", cut, err)
		}
	}
}
