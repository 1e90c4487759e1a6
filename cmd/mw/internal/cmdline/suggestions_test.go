package cmdline

import "testing"

func TestPluralIsPreferredSuggestion(t *testing.T) {
	if got := ClosestName("retry", []string{"retry-on", "retries"}); got != "retries" {
		t.Errorf("the suggestion for --retry is --%s, want --retries", got)
	}
}
