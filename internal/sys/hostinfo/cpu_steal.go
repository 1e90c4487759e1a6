package hostinfo

import (
	"math"
	"os"
	"strconv"
	"strings"
)

// This file measures CPU steal time, the time that a hypervisor withholds from a virtual
// machine. Benchmarks use it to detect noisy runs.

// MaxQuietPercent is the highest steal time, in percent, at which a run counts as undisturbed. It is low
// because every wake-up of an idle CPU waits for the host, so latencies rise by much more than the
// steal percentage.
const MaxQuietPercent = 2

// A usage is the whole machine's CPU time since boot, in clock ticks.
type usage struct {
	busy   int64
	stolen int64 // time in which a CPU was runnable but the host ran something else
}

// readUsage returns the current usage, or zeros on a system without /proc/stat.
func readUsage() usage {
	text, _ := os.ReadFile("/proc/stat")
	line, _, _ := strings.Cut(string(text), "\n")
	return parse(line)
}

// parse reads the first line of /proc/stat: "cpu", then user, nice, system, idle, iowait, irq,
// softirq and steal; see proc_stat(5).
func parse(line string) usage {
	fields := strings.Fields(line)
	if len(fields) < 9 {
		return usage{}
	}
	var t [8]int64
	for i := range t {
		t[i], _ = strconv.ParseInt(fields[1+i], 10, 64)
	}
	return usage{busy: t[0] + t[1] + t[2] + t[5] + t[6], stolen: t[7]}
}

// since returns the steal time from the earlier sample to u, as a percentage of busy plus stolen
// time.
func (u usage) since(before usage) float64 {
	stolen := u.stolen - before.stolen
	return 100 * float64(stolen) / float64(max(stolen+u.busy-before.busy, 1))
}

// Quietest repeats a measurement until one run is undisturbed. It calls the measure function at
// least once, and the tries parameter limits the number of calls.
//
// It returns the first result whose steal time is at most [MaxQuietPercent], or else the result
// with the least steal time. It also returns that result's steal percentage. The choice never
// depends on the measured values. An error is returned immediately.
func Quietest[T any](tries int, measure func(try int) (T, error)) (result T, stolen float64, err error) {
	return quietest(readUsage, tries, measure)
}

func quietest[T any](read func() usage, tries int, measure func(try int) (T, error)) (result T, least float64, err error) {
	least = math.Inf(1)
	for try := 0; try < max(tries, 1) && least > MaxQuietPercent; try++ {
		before := read()
		got, err := measure(try)
		if err != nil {
			return got, 0, err
		}
		if stolen := read().since(before); stolen < least {
			result, least = got, stolen
		}
	}
	return result, least, nil
}
