package console

import (
	"fmt"
	"strings"
	"time"

	"github.com/mwqueue/mw/task/array"
)

// A Progress is how far tasks are that people wait for, or the elements of an array.
type Progress struct {
	All     int
	Done    int
	Failed  int // in whatever way
	Other   int // cancelled or skipped
	Running int
}

func (t Progress) Ended() int { return t.Done + t.Failed + t.Other }

const (
	// A pace is that of the last paceTime, or of the last paceEnds ends if they took longer.
	paceTime = 30 * time.Second
	paceEnds = 20
)

// A pace is how fast tasks end.
type pace struct{ seen []seen }

// seen is how many had ended at a time.
type seen struct {
	at    time.Time
	ended int
}

// see notes how many have ended by now.
func (p *pace) see(now time.Time, ended int) {
	if n := len(p.seen); n == 0 || p.seen[n-1].ended != ended {
		p.seen = append(p.seen, seen{now, ended})
	}
	for len(p.seen) > 2 && now.Sub(p.seen[1].at) >= paceTime && ended-p.seen[1].ended >= paceEnds {
		p.seen = p.seen[1:]
	}
}

// perSecond returns how many end in a second, 0 if that is not known yet.
func (p *pace) perSecond(now time.Time) float64 {
	n := len(p.seen)
	if n < 2 || !now.After(p.seen[0].at) {
		return 0
	}
	return float64(p.seen[n-1].ended-p.seen[0].ended) / now.Sub(p.seen[0].at).Seconds()
}

// barText is one line that says how far tasks are, for a terminal of that many columns. What has no
// room is left out: first the picture, then how fast they end, how many run, and how long it takes.
func barText(t Progress, perSecond float64, columns int) string {
	if t.All <= 0 || columns <= 0 {
		return ""
	}
	counts := fmt.Sprintf("%d of %d done", t.Done, t.All)
	if t.Failed > 0 {
		counts += fmt.Sprintf(", %d failed", t.Failed)
	}
	var running, speed, left string
	if t.Running > 0 {
		running = fmt.Sprintf(", %d running", t.Running)
	}
	if perSecond > 0 {
		speed = ", " + FormatRate(perSecond)
		left = ", " + leftText(float64(t.All-t.Ended())/perSecond) + " left"
	}
	percent := fmt.Sprintf("%3d%% ", 100*t.Ended()/t.All)
	whole := counts + running + speed + left
	for _, text := range []string{
		percent + Gauge(t, 20) + whole, percent + Gauge(t, 10) + whole, percent + whole,
		percent + counts + running + left, percent + counts + left, percent + counts,
	} {
		if len(text) <= columns {
			return text
		}
	}
	return TruncateLine(strings.TrimSpace(percent), columns)
}

// Gauge shows which part has ended in that many columns, and a frame around them.
func Gauge(t Progress, columns int) string {
	n := columns * t.Ended() / t.All
	return "[" + strings.Repeat("=", n) + strings.Repeat(" ", columns-n) + "] "
}

func FormatRate(perSecond float64) string {
	n, unit := perSecond, "s"
	if n < 1 {
		n, unit = n*60, "min"
	}
	if n < 1 {
		n, unit = n*60, "h"
	}
	if n < 9.95 {
		return fmt.Sprintf("%.1f/%s", n, unit)
	}
	return fmt.Sprintf("%.0f/%s", n, unit)
}

func leftText(seconds float64) string {
	const day = 24 * 60 * 60
	switch {
	case seconds >= 100*day:
		return "over 99d"
	case seconds >= 2*day:
		return fmt.Sprintf("%.0fd", seconds/day)
	case seconds >= 59.5:
		d := time.Duration(seconds * float64(time.Second)).Round(time.Minute)
		return strings.TrimSuffix(d.String(), "0s")
	}
	return fmt.Sprintf("%.0fs", seconds)
}

// Add counts elements of an array.
func (t *Progress) Add(c array.Counts) {
	t.All += c.All()
	t.Done += c.Done
	t.Failed += c.Failures()
	t.Other += c.Cancelled + c.Skipped
}
