package hostinfo

import "time"

// FirstInstant returns the first instant at which the clocks of a zone show the date and time of the UTC time wall.
// If a clock change skips that time, it returns the instant of the change. In both cases [time.Date] may choose
// either side of the change, so its midnight can be on the previous day.
func FirstInstant(wall time.Time, zone *time.Location) time.Time {
	const day = 24 * time.Hour
	_, before := wall.Add(-day).In(zone).Zone()
	_, after := wall.Add(day).In(zone).Zone()
	var at time.Time
	for _, offset := range []int{max(before, after), min(before, after)} { // The larger offset is the earlier instant.
		at = wall.Add(-time.Duration(offset) * time.Second).In(zone)
		if _, actual := at.Zone(); actual == offset {
			return at
		}
	}
	change, _ := at.ZoneBounds()
	return change
}

// Instant is like [time.Date] for the date and time of the UTC time wall, but midnight is always the start of its day.
func Instant(wall time.Time, zone *time.Location) time.Time {
	if wall.Equal(Date(wall)) {
		return FirstInstant(wall, zone)
	}
	return time.Date(wall.Year(), wall.Month(), wall.Day(), wall.Hour(), wall.Minute(), wall.Second(), wall.Nanosecond(), zone)
}

// Date returns the local date of t as midnight in UTC, where adding days is not affected by clock changes.
func Date(t time.Time) time.Time {
	year, month, day := t.Date()
	return time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
}
