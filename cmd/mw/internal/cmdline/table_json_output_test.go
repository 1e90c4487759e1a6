package cmdline

import (
	"strings"
	"testing"
)

func TestNarrowTablesLeaveRoomForTheLastColumn(t *testing.T) {
	table := Listing[string]{
		Rows:     []string{"a command of some length"},
		Header:   []string{"ID", "ATTEMPTS", "QUEUE", "COMMAND"},
		Cells:    func(s string) []string { return []string{"task-0000000042", "3", "gpu", s} },
		Optional: []string{"ATTEMPTS", "QUEUE"},
	}
	for _, tt := range []struct {
		columns int
		want    string
	}{
		{0, "ID ATTEMPTS QUEUE COMMAND"},
		{60, "ID ATTEMPTS QUEUE COMMAND"},
		{45, "ID QUEUE COMMAND"},
		{35, "ID QUEUE COMMAND"},
	} {
		header, _, _ := strings.Cut(table.text(tt.columns), "\n")
		if got := strings.Join(strings.Fields(header), " "); got != tt.want {
			t.Errorf("with %d columns the table has %q, want %q", tt.columns, got, tt.want)
		}
	}
}
