package records

import (
	"strconv"
	"testing"
)

func TestBoundKeepsTheTotalAndTheLargestRows(t *testing.T) {
	rows := []UsageRow{{UsageKey{Day: "2027-01-01", Owner: "zoe"}, 1, 8}}
	for i := range 2 * MaxUsageRows {
		rows = append(rows, UsageRow{UsageKey{Day: "2027-01-01", Owner: strconv.Itoa(i)}, 1, 0})
	}
	got, total := ParseUsage(EncodeUsage(BoundUsage(rows))), 0.0
	for _, r := range got {
		total += r.CPU
	}
	if len(got) != MaxUsageRows || int(total) != len(rows) || got[len(got)-1] != rows[0] {
		t.Errorf("got %d rows with %v CPU seconds, ending in %v", len(got), total, got[len(got)-1])
	}
}
