package main

import (
	"bytes"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/mwqueue/mw/cmd/mw/internal/servercmd"
	"github.com/mwqueue/mw/zkserver"
)

// When a write is acknowledged, it is in the logs of a majority, but no member has recorded it as
// committed yet. If a member is killed at that point, the write must survive both a backup of that
// member and the member's conversion to a standalone server.
func TestLongKilledMembersKeepTheLastAcknowledgedWrite(t *testing.T) {
	t.Parallel()
	two := []int{1, 2}
	e := newEditedMembers(t, false)
	e.edit(two, two)
	e.start(two...)
	w := e.firstWrite()
	for _, m := range e.members[:2] {
		m.kill()
	}
	w.client.Close()

	mw := func(args ...string) []byte {
		t.Helper()
		var stderr bytes.Buffer
		cmd := exec.Command("mw", args...)
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("mw %v: %v: %s", args, err, &stderr)
		}
		return out
	}
	mustHaveIt := func(what, data string) {
		t.Helper()
		b, err := zkserver.ReadBackup(bytes.NewReader(mw("server", "backup", "--data", data, "-")))
		if err == nil {
			_, _, err = b.Tree.Get("/log", nil)
		}
		if err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	for _, m := range e.members[:2] {
		data := filepath.Join(m.dir, servercmd.DataFolder)
		mustHaveIt("a backup of the member", data)
		mw("server", "standalone", "--data", data)
		mustHaveIt("the member made standalone", data)
	}
}
