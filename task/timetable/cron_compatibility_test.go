package timetable

import (
	"testing"
	"time"
)

func TestAcceptsWhatCronAccepts(t *testing.T) {
	tuesday := time.Date(2027, 1, 5, 3, 10, 0, 0, time.UTC)
	for _, tt := range []struct{ text, want string }{
		{"*/60 * * * *", "01-05 04:00"},
		{"*/90 * * * *", "01-05 04:00"},
		{"5-9/10 * * * *", "01-05 04:05"},
		{"0 */24 * * *", "01-06 00:00"},
		{"0 0 */31 * *", "02-01 00:00"},
		{"0 0 */31 * FRI", "10-01 00:00"}, // a field that begins with * makes both day fields apply
		{"0 0 1 */13 *", "01-01 00:00"},
		{"0 0 * * */8", "01-10 00:00"},
		{"0 0 * March Friday", "03-05 00:00"},
		{"@every 1d", "01-06 03:10"},
		{"@every 1d12h", "01-06 15:10"},
		{"0 0 * * 7", "01-10 00:00"},
		{"0 0 * * 5-7", "01-08 00:00"},
		{"0 0 * * sat-sun", "01-09 00:00"},
		{"08 09 * * *", "01-05 09:08"},
		{"@midnight", "01-06 00:00"},
		{"@annually", "01-01 00:00"},
		{"@every 24h", "01-06 03:10"},
	} {
		table, err := Parse(tt.text, "")
		if err != nil {
			t.Error(err)
			continue
		}
		if got := table.Next(tuesday).Format("01-02 15:04"); got != tt.want {
			t.Errorf("%s: next run %s, want %s", tt.text, got, tt.want)
		}
	}
}
