package apache

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/adler32"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mwqueue/mw/zkserver/wire"
)

// fuzzyDir returns a directory with a fuzzy snapshot that started before the golden log's
// transactions and ended after them. The snapshot's ACL table therefore lacks the ACL of /q. If the
// log parameter is true, the directory also has the golden log, which creates /q.
func fuzzyDir(t *testing.T, log bool) string {
	t.Helper()
	s, err := Read("testdata", "")
	if err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	if err := writeSnapshot(&b, s); err != nil {
		t.Fatal(err)
	}
	raw := b.Bytes()
	q := s.Znodes["/q"]
	head := wire.AppendBytes(wire.AppendString(nil, q.Path), q.Data)
	at := bytes.Index(raw, head)
	if at < 0 {
		t.Fatal("no /q in the snapshot")
	}
	binary.BigEndian.PutUint64(raw[at+len(head):], 99)
	end := len(raw) - 8 - len(wire.AppendString(nil, "/"))
	binary.BigEndian.PutUint64(raw[end:], uint64(adler32.Checksum(raw[:end])))
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "snapshot.0"), raw, 0o600); err != nil {
		t.Fatal(err)
	}
	transactions := fileHeader(logMagic)
	if log {
		if transactions, err = os.ReadFile(filepath.Join("testdata", versionDir, "log.1")); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "log.1"), transactions, 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestLogProvidesACLMissingFromFuzzySnapshot(t *testing.T) {
	s, err := Read(fuzzyDir(t, true), "")
	if err != nil {
		t.Fatal(err)
	}
	if acl := s.Znodes["/q"].ACL; len(acl) != 1 || acl[0].Scheme != "digest" {
		t.Errorf("ACL of /q: %v", acl)
	}
	if _, err := Read(fuzzyDir(t, false), ""); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), `the ACL of "/q"`) {
		t.Errorf("ACL in neither the snapshot nor the log: %v", err)
	}
}
