package timetable

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/syntax/notation"
)

func TestAcceptsWhatCronAccepts(t *testing.T) {
	tuesday := time.Date(2027, 1, 5, 3, 10, 0, 0, time.UTC)
	for _, tt := range []struct {
		text, want      string
		needsCapability bool
	}{
		{"*/60 * * * *", "01-05 04:00", true},
		{"*/90 * * * *", "01-05 04:00", true},
		{"5-9/10 * * * *", "01-05 04:05", true},
		{"0 */24 * * *", "01-06 00:00", true},
		{"0 0 */31 * *", "02-01 00:00", true},
		{"0 0 */31 * FRI", "10-01 00:00", true}, // a field that begins with * makes both day fields apply
		{"0 0 1 */13 *", "01-01 00:00", true},
		{"0 0 * * */8", "01-10 00:00", true},
		{"0 0 * March Friday", "03-05 00:00", true},
		{"@every 1d", "01-06 03:10", true},
		{"@every 1d12h", "01-06 15:10", true},
		{"0 0 * * 7", "01-10 00:00", false},
		{"0 0 * * 5-7", "01-08 00:00", false},
		{"0 0 * * sat-sun", "01-09 00:00", false},
		{"08 09 * * *", "01-05 09:08", false},
		{"@midnight", "01-06 00:00", false},
		{"@annually", "01-01 00:00", false},
		{"@every 24h", "01-06 03:10", false},
	} {
		table, err := Parse(tt.text, "")
		if err != nil {
			t.Error(err)
			continue
		}
		if got := table.Next(tuesday).Format("01-02 15:04"); got != tt.want {
			t.Errorf("%s: next run %s, want %s", tt.text, got, tt.want)
		}
		if got := notation.CronNeedsCapability(tt.text); got != tt.needsCapability {
			t.Errorf("%s needs the capability: %t, want %t", tt.text, got, tt.needsCapability)
		}
	}
}
