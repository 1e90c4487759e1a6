package worker

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestUnreadableFileCausesAWarning(t *testing.T) {
	dir := t.TempDir()
	err := errors.Join(os.WriteFile(dir+"/open", nil, 0o644), os.Chmod(dir+"/open", 0o644), os.WriteFile(dir+"/private", nil, 0))
	if os.Geteuid() == 0 { // root can read everything, so the task must belong to another user
		err = errors.Join(err, os.Chown(dir, 65534, 65534))
	}
	if err != nil {
		t.Fatal(err)
	}
	var r task.Attempt
	if warnAboutUnreadableFiles(dir, &r); !strings.HasSuffix(r.Warning, `"private"`) {
		t.Errorf("warning = %q", r.Warning)
	}
}
