package server

import (
	"strings"
	"testing"
)

func TestRepeatedIDsAreReadOnce(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.run("alice", `{"handler":"echo"}`).Short()
	body := `{"ids":[` + strings.Repeat(id+",", 2) + id + `]}`
	if r := f.expect(200, "", "viewer", "POST /v1/tasks/lookup", body); strings.Count(r.text, `"command"`) != 1 {
		t.Errorf("the lookup returned %s, want one task", r.text)
	}
	r := f.expect(200, `"index":2`, "viewer", "POST /v1/tasks/wait", body)
	if n := strings.Count(r.text, `"exit_code"`); n != 3 {
		t.Errorf("the wait reported %d outcomes, want one for each position: %s", n, r.text)
	}
}
