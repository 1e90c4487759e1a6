package zkbench

import (
	"fmt"
	"time"
)

// A Verdict reports whether a server's resource usage and latency were stable during a soak test.
type Verdict struct {
	Steady  bool     `json:"steady"`
	Reasons []string `json:"reasons"` // one entry per metric that was checked
}

// minSamples is the number of samples that a verdict needs. The first quarter of the samples does
// not count, because the server is still warming up.
const minSamples = 8

// Judge checks that memory, open files, the data directory and latency are stable. It ignores the
// first quarter of the samples. If too few samples remain, ok is false.
//
// A resource is stable if its least-squares trend line rises by at most 20% of the mean, or by at
// most a fixed tolerance. The tolerance allows for log rotation and garbage collection. Latency is
// stable if the p99 of the last third is at most twice that of the first third, or at most 5 ms
// higher.
func Judge(samples []Sample) (v Verdict, ok bool) {
	samples = samples[len(samples)/4:]
	if len(samples) < minSamples {
		return Verdict{}, false
	}
	v.Steady = true
	if samples[0].Resident > 0 {
		v.checkTrend(samples, "resident memory", "MiB", 1<<20, 16<<20, func(s Sample) float64 { return float64(s.Resident) })
		v.checkTrend(samples, "open files", "", 1, 8, func(s Sample) float64 { return float64(s.OpenFiles) })
		v.checkTrend(samples, "size of the data", "MiB", 1<<20, 32<<20, func(s Sample) float64 { return float64(s.DataBytes) })
		v.checkTrend(samples, "files of the data", "", 1, 4, func(s Sample) float64 { return float64(s.DataFiles) })
	}
	third := len(samples) / 3
	first, last := medianP99(samples[:third]), medianP99(samples[len(samples)-third:])
	v.add(last <= 2*first || last <= first+5*time.Millisecond, fmt.Sprintf("p99 was %v at first and %v at last", first, last))
	return v, true
}

func medianP99(samples []Sample) time.Duration {
	return median(samples, func(s Sample) time.Duration { return s.P99 }).Round(10 * time.Microsecond)
}

// checkTrend checks that the usage of one resource is stable. A rise up to the floor parameter is
// always tolerated. For display, values are divided by the size parameter and labeled with the
// unit.
func (v *Verdict) checkTrend(samples []Sample, what, unit string, size, floor float64, of func(Sample) float64) {
	mean, slope := trendLine(samples, of)
	span := (samples[len(samples)-1].At - samples[0].At).Hours()
	rise := slope * span
	v.add(rise <= max(floor, mean/5), fmt.Sprintf("%s: mean %.1f %s, slope %+.2f %s an hour", what, mean/size, unit, slope/size, unit))
}

func (v *Verdict) add(good bool, reason string) {
	v.Steady = v.Steady && good
	if !good {
		reason += "  <- not steady"
	}
	v.Reasons = append(v.Reasons, reason)
}

// trendLine returns the mean of the samples and the slope per hour of their least-squares line.
func trendLine(samples []Sample, of func(Sample) float64) (mean, slope float64) {
	n := float64(len(samples))
	var at float64
	for _, s := range samples {
		at += s.At.Hours() / n
		mean += of(s) / n
	}
	var up, down float64
	for _, s := range samples {
		d := s.At.Hours() - at
		up += d * (of(s) - mean)
		down += d * d
	}
	if down > 0 {
		slope = up / down
	}
	return mean, slope
}
