package submitcmd

import (
	"strings"
	"testing"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

func TestSubmitWithoutAKeyAdvisesACheckBeforeARepeat(t *testing.T) {
	for want, err := range map[string]error{
		`if "mw status 42" shows it as partly submitted, run "mw cancel 42"`: withPartialArrayHint(coordinator.ErrUnknownOutcome, "42", task.Spec{}),
		`3; up to 100 more may have been submitted`:                          withLinesHint(coordinator.ErrUnknownOutcome, 3),
	} {
		if hint := cmdline.HintFor(err); !strings.Contains(hint, want) || cmdline.ExitCode(err) != cmdline.ExitUnknown {
			t.Errorf("got the exit code %d and the hint %q, want %q", cmdline.ExitCode(err), hint, want)
		}
	}
}
