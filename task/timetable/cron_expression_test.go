package timetable

import (
	"strings"
	"testing"
	"time"
)

// Each case lists the consecutive due times after a starting time, in the zone's local time.
func TestNext(t *testing.T) {
	tests := []struct {
		name, text, zone, after string
		want                    []string
	}{
		{"daily", "0 3 * * *", "", "2027-01-05T03:00:00Z", []string{"2027-01-06T03:00:00Z", "2027-01-07T03:00:00Z"}},
		{"seconds in front", "30 0 3 * * *", "", "2027-01-05T03:00:00Z", []string{"2027-01-05T03:00:30Z", "2027-01-06T03:00:30Z"}},
		{"@daily", "@daily", "Europe/Berlin", "2027-01-05T03:00:00Z", []string{"2027-01-06T00:00:00+01:00"}},
		{"@every", "@every 90s", "", "2027-01-05T03:00:00Z", []string{"2027-01-05T03:01:30Z", "2027-01-05T03:03:00Z"}},
		{"7 is Sunday", "0 3 * * 7", "", "2027-01-05T03:00:00Z", []string{"2027-01-10T03:00:00Z"}},
		{"a day of the month or of the week", "0 3 13 * FRI", "", "2027-01-09T00:00:00Z", []string{"2027-01-13T03:00:00Z", "2027-01-15T03:00:00Z"}},
		{"the last day of the month", "0 3 L * *", "", "2027-02-01T00:00:00Z", []string{"2027-02-28T03:00:00Z", "2027-03-31T03:00:00Z"}},
		{"a leap day", "0 3 29 2 *", "", "2028-03-01T00:00:00Z", []string{"2032-02-29T03:00:00Z"}},

		// In Berlin, clocks go from 2:00 to 3:00 on 2027-03-28, and from 3:00 to 2:00 on
		// 2027-10-31.
		{"skipped", "30 2 * * *", "Europe/Berlin", "2027-03-27T12:00:00Z", []string{"2027-03-28T03:00:00+02:00", "2027-03-29T02:30:00+02:00"}},
		{"several skipped", "0,30 2,3 * * *", "Europe/Berlin", "2027-03-27T12:00:00Z", []string{"2027-03-28T03:00:00+02:00", "2027-03-28T03:30:00+02:00", "2027-03-29T02:00:00+02:00"}},
		{"right after the skipped hour", "0 3 * * *", "Europe/Berlin", "2027-03-27T12:00:00Z", []string{"2027-03-28T03:00:00+02:00", "2027-03-29T03:00:00+02:00"}},
		{"skipped, with a star", "*/30 * * * *", "Europe/Berlin", "2027-03-28T00:15:00Z", []string{"2027-03-28T01:30:00+01:00", "2027-03-28T03:00:00+02:00", "2027-03-28T03:30:00+02:00"}},
		{"skipped, with a star in the minutes", "*/30 2 * * *", "Europe/Berlin", "2027-03-28T00:15:00Z", []string{"2027-03-29T02:00:00+02:00"}},
		{"skipped, every second hour", "0 */2 * * *", "Europe/Berlin", "2027-03-28T00:15:00Z", []string{"2027-03-28T04:00:00+02:00"}},
		{"repeated", "30 2 * * *", "Europe/Berlin", "2027-10-30T12:00:00Z", []string{"2027-10-31T02:30:00+02:00", "2027-11-01T02:30:00+01:00"}},
		{"repeated, asked in between", "30 2 * * *", "Europe/Berlin", "2027-10-31T01:10:00Z", []string{"2027-11-01T02:30:00+01:00"}},
		{"right after the repeated hour", "0 3 * * *", "Europe/Berlin", "2027-10-31T00:30:00Z", []string{"2027-10-31T03:00:00+01:00"}},
		{"repeated, with a star", "30 * * * *", "Europe/Berlin", "2027-10-31T00:00:00Z", []string{"2027-10-31T02:30:00+02:00", "2027-10-31T02:30:00+01:00", "2027-10-31T03:30:00+01:00"}},
		{"repeated, @hourly", "@hourly", "Europe/Berlin", "2027-10-30T23:30:00Z", []string{"2027-10-31T02:00:00+02:00", "2027-10-31T02:00:00+01:00", "2027-10-31T03:00:00+01:00"}},
		{"the last day of a leap year", "30 2 * * *", "Europe/Berlin", "2040-12-30T12:00:00Z", []string{"2040-12-31T02:30:00+01:00", "2041-01-01T02:30:00+01:00"}},
		{"an interval", "@every 1h", "Europe/Berlin", "2027-03-28T00:30:00Z", []string{"2027-03-28T03:30:00+02:00"}},

		// In Auckland, daylight saving time starts on 2027-09-26 at 2:00 and ends on 2027-04-04 at
		// 3:00.
		{"south, skipped", "30 2 * * *", "Pacific/Auckland", "2027-09-25T00:00:00Z", []string{"2027-09-26T03:00:00+13:00", "2027-09-27T02:30:00+13:00"}},
		{"south, repeated", "30 2 * * *", "Pacific/Auckland", "2027-04-03T00:00:00Z", []string{"2027-04-04T02:30:00+13:00", "2027-04-05T02:30:00+12:00"}},

		// On Lord Howe Island clocks go from 2:00 to 2:30 on 2027-10-03, and from 2:00 to 1:30 on 2027-04-04.
		{"half an hour skipped", "15 2 * * *", "Australia/Lord_Howe", "2027-10-02T00:00:00Z", []string{"2027-10-03T02:30:00+11:00", "2027-10-04T02:15:00+11:00"}},
		{"half an hour is not skipped", "45 2 * * *", "Australia/Lord_Howe", "2027-10-02T00:00:00Z", []string{"2027-10-03T02:45:00+11:00"}},
		{"half an hour repeated", "45 1 * * *", "Australia/Lord_Howe", "2027-04-03T00:00:00Z", []string{"2027-04-04T01:45:00+11:00", "2027-04-05T01:45:00+10:30"}},
		{"half an hour repeated, with a star", "45 * * * *", "Australia/Lord_Howe", "2027-04-03T14:00:00Z", []string{"2027-04-04T01:45:00+11:00", "2027-04-04T01:45:00+10:30", "2027-04-04T02:45:00+10:30"}},

		// In Santiago, midnight is skipped on 2027-09-05, and the hour from 23:00 is repeated on
		// 2027-04-03.
		{"midnight skipped", "0 0 * * *", "America/Santiago", "2027-09-04T12:00:00Z", []string{"2027-09-05T01:00:00-03:00", "2027-09-06T00:00:00-03:00"}},
		{"midnight after the repeated hour", "0 0 * * *", "America/Santiago", "2027-04-03T12:00:00Z", []string{"2027-04-04T00:00:00-04:00", "2027-04-05T00:00:00-04:00"}},
	}
	for _, tt := range tests {
		table, err := Parse(tt.text, tt.zone)
		if err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		at, err := time.Parse(time.RFC3339, tt.after)
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range tt.want {
			next := table.Next(at)
			if got := next.In(table.Zone()).Format(time.RFC3339); got != want {
				t.Errorf("%s: Next(%s) = %s, want %s", tt.name, at.In(table.Zone()).Format(time.RFC3339), got, want)
				break
			}
			at = next
		}
	}
}

func TestParseErrors(t *testing.T) {
	for _, tt := range []struct{ text, zone, want string }{
		{"", "", "want a cron expression"},
		{"3 * *", "", "want minute, hour, day"},
		{"61 3 * * *", "", "is not a cron expression"},
		{"0 x * * *", "", `("x" is not a valid number or name)`},
		{"0 3 30 2 *", "", "is not a cron expression"},
		{"@reboot", "", "not supported"},
		{"@every 1ms", "", "whole seconds"},
		{"@every soon", "", "whole seconds"},
		{"@sometimes", "", "is not a cron expression"},
		{"CRON_TZ=Asia/Tokyo 0 3 * * *", "", "set the time zone separately"},
		{"0 3 * * *", "Berlin", `unknown time zone "Berlin"`},
		{"0 3 * * *", "../../etc/passwd", "unknown time zone"},
		{"0 3 * * *", "Local", "differs between machines"},
		{"0 3 * * " + strings.Repeat("1,", 1000) + "1", "", "at most"},
	} {
		if _, err := Parse(tt.text, tt.zone); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%.40q in %q: error %v, want %q", tt.text, tt.zone, err, tt.want)
		}
	}
}

func TestLast(t *testing.T) {
	at := func(text string) time.Time {
		when, err := time.Parse(time.DateTime, text)
		if err != nil {
			t.Fatal(err)
		}
		return when
	}
	for _, tt := range []struct{ text, after, until, want string }{
		{"* * * * * *", "2020-01-01 00:00:00", "2027-01-05 03:00:00", "2027-01-05 03:00:00"},
		{"0 3 * * *", "2020-01-01 00:00:00", "2027-01-05 02:59:59", "2027-01-04 03:00:00"},
		{"0 3 1 1 *", "2020-01-01 03:00:00", "2026-12-31 00:00:00", "2026-01-01 03:00:00"},
		{"0 3 29 2 *", "2024-02-29 03:00:00", "2030-01-01 00:00:00", "2028-02-29 03:00:00"},
		{"0 3 * * *", "2027-01-05 03:00:00", "2027-01-06 02:00:00", ""},
		{"@every 90s", "2027-01-05 03:00:00", "2027-01-05 03:05:00", "2027-01-05 03:04:30"},
		{"@every 90s", "2027-01-05 03:00:00", "2027-01-05 03:01:00", ""},
	} {
		table, err := Parse(tt.text, "")
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		if last := table.Last(at(tt.after), at(tt.until)); !last.IsZero() {
			got = last.Format(time.DateTime)
		}
		if got != tt.want {
			t.Errorf("%s: Last(%s, %s) = %q, want %q", tt.text, tt.after, tt.until, got, tt.want)
		}
	}
}

// Last must not iterate over every due time: this expression matches every second of eleven months.
func TestLastIsFastForDenseSchedules(t *testing.T) {
	table, err := Parse("* * * * 1-11 *", "")
	if err != nil {
		t.Fatal(err)
	}
	began, until := time.Now(), time.Date(2027, 12, 24, 0, 0, 0, 0, time.UTC)
	got, want := table.Last(until.AddDate(-3, 0, 0), until), time.Date(2027, 11, 30, 23, 59, 59, 0, time.UTC)
	if took := time.Since(began); !got.Equal(want) || took > 10*time.Second {
		t.Errorf("last = %v after %v, want %v", got, took, want)
	}
}

func BenchmarkNext(b *testing.B) {
	table, err := Parse("30 2 * * 1-5", "Europe/Berlin")
	if err != nil {
		b.Fatal(err)
	}
	at := time.Date(2027, 1, 5, 3, 0, 0, 0, time.UTC)
	for b.Loop() {
		at = table.Next(at)
		if at.Year() > 2040 {
			at = time.Date(2027, 1, 5, 3, 0, 0, 0, time.UTC)
		}
	}
}
