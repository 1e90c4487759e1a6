package upgrade_test

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

func TestAccessFilesWork(t *testing.T) {
	forEachRecording(t, withRecording("access", releases[1:]), testAccessFiles)
}

// testAccessFiles runs a cluster with the release's access files, and issues a new file with the
// release's authority. The cluster's own address overrides the server address in the files.
func testAccessFiles(t *testing.T, r recorded) {
	if recording() {
		recordAccessFiles(t, r)
	}
	dir := t.TempDir()
	r.unpack(t, "access", dir)
	for _, file := range must(filepath.Glob(dir + "/*"))(t) {
		check(t, os.Chmod(file, 0o600))
	}
	file := func(name string) string { return filepath.Join(dir, name+".access") }
	c := start(t, clustertest.Config{Binary: r.binary(t), Via: withEnv(map[string][]string{
		"server": {"MW_ACCESS=" + file("127.0.0.1")},
		"master": {"MW_ACCESS=" + file("master")},
		"worker": {"MW_ACCESS=" + file("worker")},
	})})

	authority := filepath.Join(dir, "authority")
	var shown bytes.Buffer
	check(t, json.Compact(&shown, []byte(mw(t, c, "-o", "json", "access", "show", file("client")))))
	r.compareJSON(t, "access.jsonl", withoutFields(t, []string{"file"},
		mw(t, c, "access", "ls", "--authority", authority, "-o", "jsonl")+shown.String()))

	must(c.StartMaster("master"))(t)
	must(c.StartWorker("worker", 1))(t)
	mw(t, c, "access", "issue", "--authority", authority, "--out", dir, "--role", "client", "newcomer")
	for _, name := range []string{"client", "newcomer"} {
		if got := mw(t, c, "--access", file(name), "submit", "echo hello"); got != "hello\n" {
			t.Errorf("output with %s.access: got %q, want hello", name, got)
		}
	}
	mw(t, c, "--access", file("viewer"), "ps")
	if _, err := try(t, c, "--access", file("viewer"), "submit", "true"); exitCode(err) != 77 {
		t.Errorf("submit as a viewer: got %v, want exit code 77", err)
	}
}

// recordAccessFiles uses the release's binary to create an authority and an access file for each
// role. The files are valid for as long as the authority, 30 years.
func recordAccessFiles(t *testing.T, r recorded) {
	c, dir := start(t, clustertest.Config{Binary: r.binary(t)}), t.TempDir()
	authority := filepath.Join(dir, "authority")
	mw(t, c, "access", "new", "--authority", authority, "127.0.0.1")
	issue := []string{"access", "issue", "--authority", authority, "--out", dir, "--days", "10950", "--role"}
	mw(t, c, append(issue, "server")...)
	for _, role := range []string{"master", "worker", "client", "viewer"} {
		mw(t, c, append(issue, role, role)...)
	}
	r.pack(t, dir, "access", "authority", "*.access")
}
