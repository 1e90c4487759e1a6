package taskcmd

import (
	"io/fs"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/ops"
)

func TestModeLikeLs(t *testing.T) {
	for mode, want := range map[fs.FileMode]string{
		0o640:                  "-rw-r-----",
		fs.ModeDir | 0o755:     "drwxr-xr-x",
		fs.ModeSymlink | 0o777: "lrwxrwxrwx",
	} {
		if got := modeLikeLs(mode); got != want {
			t.Errorf("%s is written as %s, want %s", mode, got, want)
		}
	}
}

func TestEarlierAttemptDoesNotReplaceLostFiles(t *testing.T) {
	var d ops.Details
	d.Ended, d.Runs = time.Now(), slices.Grow(d.Runs, 2)[:2]
	d.Runs[0].Number, d.Runs[0].Files = 1, 3
	d.Runs[1].Number, d.Runs[1].Error = 2, "files not kept: more than 100000 files"
	if _, err := attemptWithFiles(d, 0); err == nil || !strings.Contains(err.Error(), "100000") {
		t.Errorf("got %v, want the reason of the second attempt", err)
	}
	if _, err := attemptWithFiles(d, 1); err != nil {
		t.Error(err)
	}
}
