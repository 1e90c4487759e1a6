package cmdline

import "testing"

func TestAPluralIsNearerThanALongerName(t *testing.T) {
	if got := ClosestName("retry", []string{"retry-on", "retries"}); got != "retries" {
		t.Errorf("for --retry it is --%s, want --retries", got)
	}
}
