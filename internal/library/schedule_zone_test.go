package library_test

import (
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw"
)

// A zone's label must not decide when a schedule runs.
func TestScheduleRejectsAZoneThatOnlyHasALabel(t *testing.T) {
	kind := mw.Define[int, int]("nightly")
	for _, label := range []string{"", "UTC", "Europe/Berlin"} {
		// The zone is checked before the client is used.
		err := kind.Schedule(t.Context(), nil, "nightly", mw.Cron("0 3 * * *", time.FixedZone(label, 19800)), 1)
		if err == nil || !strings.Contains(err.Error(), "UTC+05:30") {
			t.Errorf("label %q: error %v, want a complaint about UTC+05:30", label, err)
		}
	}
}
