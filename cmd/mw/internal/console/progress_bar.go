package console

import (
	"fmt"
	"strings"
	"time"

	"github.com/mwqueue/mw/task/array"
)

// Progress counts the tasks or array elements that a command is waiting for, by state.
type Progress struct {
	All     int
	Done    int
	Failed  int // any kind of failure
	Other   int // cancelled or skipped
	Running int
}

// Ended returns the number of finished tasks, whatever their outcome.
func (t Progress) Ended() int { return t.Done + t.Failed + t.Other }

const (
	// The completion rate is averaged over the most recent rateWindow. If fewer than rateMinEnded
	// tasks finished in that time, the window is extended to cover that many.
	rateWindow   = 30 * time.Second
	rateMinEnded = 20
)

// A rateEstimator estimates the recent rate of task completions.
type rateEstimator struct{ samples []rateSample }

// A rateSample is the number of finished tasks at a point in time.
type rateSample struct {
	at    time.Time
	ended int
}

// observe records the current number of finished tasks.
func (p *rateEstimator) observe(now time.Time, ended int) {
	if n := len(p.samples); n == 0 || p.samples[n-1].ended != ended {
		p.samples = append(p.samples, rateSample{now, ended})
	}
	for len(p.samples) > 2 && now.Sub(p.samples[1].at) >= rateWindow && ended-p.samples[1].ended >= rateMinEnded {
		p.samples = p.samples[1:]
	}
}

// perSecond returns the completions per second, or 0 if there are too few samples.
func (p *rateEstimator) perSecond(now time.Time) float64 {
	n := len(p.samples)
	if n < 2 || !now.After(p.samples[0].at) {
		return 0
	}
	return float64(p.samples[n-1].ended-p.samples[0].ended) / now.Sub(p.samples[0].at).Seconds()
}

// barText formats a progress bar that fits in the given number of columns. To make it fit, parts
// are dropped in this order: the gauge, the rate, the running count and the time left.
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

// Gauge draws the finished fraction as a bar of the given width, in brackets.
func Gauge(t Progress, columns int) string {
	n := columns * t.Ended() / t.All
	return "[" + strings.Repeat("=", n) + strings.Repeat(" ", columns-n) + "] "
}

// FormatRate formats a rate per second, per minute or per hour. It uses the shortest time unit for
// which the number is at least 1.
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

// Add adds an array's element counts to t.
func (t *Progress) Add(c array.Counts) {
	t.All += c.All()
	t.Done += c.Done
	t.Failed += c.Failures()
	t.Other += c.Cancelled + c.Skipped
}
