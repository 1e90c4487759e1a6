package notation

import (
	"strconv"

	"github.com/netresearch/go-cron"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// This file defines the cron syntax. Package task/timetable parses the expressions.

// CronOptions selects the syntax of the cron parser.
const CronOptions = cron.SecondOptional | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor |
	cron.DowOrDom | cron.StepWildcard | cron.StrictDays | cron.Extended

// CronCapability is the capability of masters to parse steps as large as their range (*/60), full names
// (monday) and intervals in days (@every 1d).
const CronCapability = "cron_syntax"

var days = lazyregexp.New(`[0-9.]+d`)

// DaysAsHours rewrites the days in a duration as hours, for time.ParseDuration. A day is 24 hours.
func DaysAsHours(duration string) string {
	return days().ReplaceAllStringFunc(duration, func(part string) string {
		n, err := strconv.ParseFloat(part[:len(part)-1], 64)
		if err != nil {
			return part
		}
		return strconv.FormatFloat(24*n, 'f', -1, 64) + "h"
	})
}

var fullName = lazyregexp.New(`(?i)\b((sun|mon|tues|wednes|thurs|fri|satur)day|january|february|march|april|june|july|august|september|october|november|december)\b`)

// ShortCronNames abbreviates the full names of weekdays and months to three letters.
func ShortCronNames(expression string) string {
	return fullName().ReplaceAllStringFunc(expression, func(name string) string { return string([]rune(name)[:3]) })
}
