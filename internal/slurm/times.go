package slurm

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/sys/hostinfo"
)

const timeLayout = "2006-01-02T15:04:05"

// timeText formats a time in the local zone. The zero time is printed as the given text.
func timeText(t time.Time, zero string) string {
	if t.IsZero() {
		return zero
	}
	return t.Local().Format(timeLayout)
}

// longDuration formats a duration as [D-]HH:MM:SS.
func longDuration(d time.Duration) string {
	s := int64(d / time.Second)
	clock := fmt.Sprintf("%02d:%02d:%02d", s/3600%24, s/60%60, s%60)
	if days := s / 86400; days > 0 {
		return fmt.Sprintf("%d-%s", days, clock)
	}
	return clock
}

// shortDuration formats a duration as [D-][H:]M:SS.
func shortDuration(d time.Duration) string {
	return strings.TrimPrefix(strings.TrimPrefix(longDuration(d), "00:"), "0")
}

// cpuDuration formats CPU time. Less than an hour is printed as MM:SS.mmm.
func cpuDuration(d time.Duration) string {
	if d == 0 || d >= time.Hour {
		return longDuration(d)
	}
	return fmt.Sprintf("%s.%03d", longDuration(d)[3:], d.Milliseconds()%1000)
}

// limitText formats a time limit, of which 0 means none.
func limitText(d time.Duration, format func(time.Duration) string) string {
	return settingText(d, format, "UNLIMITED")
}

var (
	namedClocks = strings.NewReplacer("midnight", "00:00", "noon", "12:00", "fika", "15:00", "teatime", "16:00")
	timeUnits   = map[string]time.Duration{"": time.Second, "second": time.Second, "minute": time.Minute, "hour": time.Hour, "day": 24 * time.Hour, "week": 7 * 24 * time.Hour}
)

// ParseTime parses a time such as 16:00, 2027-01-20T12:34, 01/20/27, tomorrow or now-2days. If the
// future parameter is true, a time of day that has passed means tomorrow.
func ParseTime(text string, now time.Time, future bool) (time.Time, error) {
	invalid := fmt.Errorf("Invalid time specification: %.40s", text)
	plain := namedClocks.Replace(strings.ToLower(strings.TrimSpace(text)))
	if offset, ok := strings.CutPrefix(strings.ReplaceAll(plain, " ", ""), "now"); ok {
		number := strings.TrimRight(offset, "abcdefghijklmnopqrstuvwxyz")
		n, err := strconv.ParseInt(number, 10, 32)
		unit := timeUnits[strings.TrimSuffix(offset[len(number):], "s")]
		if offset != "" && (err != nil || unit == 0 || max(n, -n) > int64(100*365*24*time.Hour/unit)) {
			return now, invalid
		}
		return now.Add(time.Duration(n) * unit), nil
	}
	for days, name := range []string{"today", "tomorrow"} {
		if clock, ok := strings.CutPrefix(plain, name); ok {
			plain = hostinfo.Date(now).AddDate(0, 0, days).Format(time.DateOnly) + clock
		}
	}
	plain = strings.NewReplacer(" am", "am", " pm", "pm", " ", "t").Replace(plain)
	for _, date := range []string{"", time.DateOnly, "01/02/06", "01.02.06", "010206", "01/02", "01.02", "0102"} {
		for _, clock := range []string{"", "15:04", "15:04:05", "3:04pm", "3:04:05pm", "3pm"} {
			for _, separator := range []string{"t", "-"} {
				layout := strings.Trim(date+separator+clock, separator)
				if t, err := time.Parse(layout, plain); err == nil && layout != "" {
					return completeTime(t, now, date == "", future), nil
				}
			}
		}
	}
	return now, invalid
}

// completeTime takes a time's missing year or date, and its zone, from the now parameter.
func completeTime(t, now time.Time, lacksDate, future bool) time.Time {
	year, month, day := t.Date()
	if lacksDate {
		year, month, day = now.Date()
	} else if year == 0 {
		year = now.Year()
	}
	wall := time.Date(year, month, day, t.Hour(), t.Minute(), t.Second(), 0, time.UTC)
	t = hostinfo.Instant(wall, now.Location())
	if lacksDate && future && t.Before(now) {
		return hostinfo.Instant(wall.AddDate(0, 0, 1), now.Location())
	}
	return t
}
