package worker

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/task"
)

func TestUnreadableFileFailsASuccess(t *testing.T) {
	dir := t.TempDir()
	err := errors.Join(os.WriteFile(dir+"/open", nil, 0o644), os.Chmod(dir+"/open", 0o644), os.WriteFile(dir+"/private", nil, 0))
	if os.Geteuid() == 0 { // root can read everything, so the task must belong to another user
		err = errors.Join(err, os.Chown(dir, 65534, 65534))
	}
	if err != nil {
		t.Fatal(err)
	}
	for outcome, isFinal := range map[task.Outcome]bool{task.OutcomeDone: true, task.OutcomeFailed: false} {
		r := task.Attempt{Outcome: outcome}
		recordUnreadableFiles(dir, &r)
		if r.Outcome != task.OutcomeFailed || r.Permanent != isFinal || !strings.Contains(warning.LostFiles(r), `"private"`) {
			t.Errorf("%s: got %+v, want a failure that names the file", outcome, r)
		}
	}
}
