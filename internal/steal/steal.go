// Package steal tells a benchmark how much processor time the host of a virtual machine has withheld.
package steal

import (
	"math"
	"os"
	"strconv"
	"strings"
)

// Quiet is the share of processor time, in percent, that the host of a virtual machine may
// withhold in a run that counts as quiet. Each wake-up of an idle processor waits for the host
// then, so times rise by much more than this share.
const Quiet = 2

// A Usage is the processor time of the whole machine since it was started, in ticks.
type Usage struct {
	busy   int64
	stolen int64 // a processor had work, and the host ran something else
}

// Read gives zeros where the system does not tell.
func Read() Usage {
	text, _ := os.ReadFile("/proc/stat")
	line, _, _ := strings.Cut(string(text), "\n")
	return parse(line)
}

// parse reads the first line of /proc/stat: "cpu", then user, nice, system, idle, iowait, irq,
// softirq and steal; see proc_stat(5).
func parse(line string) Usage {
	fields := strings.Fields(line)
	if len(fields) < 9 {
		return Usage{}
	}
	var t [8]int64
	for i := range t {
		t[i], _ = strconv.ParseInt(fields[1+i], 10, 64)
	}
	return Usage{busy: t[0] + t[1] + t[2] + t[5] + t[6], stolen: t[7]}
}

// since is the percentage that the host has withheld, of the processor time that was wanted.
func (u Usage) since(before Usage) float64 {
	stolen := u.stolen - before.stolen
	return 100 * float64(stolen) / float64(max(stolen+u.busy-before.busy, 1))
}

// Since is the percentage that the host has withheld after before was read.
func Since(before Usage) float64 { return Read().since(before) }

// Quietest measures up to tries times, at least once. It gives the first result for which the machine was [Quiet], or
// else that of the quietest try, and the percentage that was withheld from it. The choice does not depend on the
// results. An error ends it at once.
func Quietest[T any](tries int, measure func(try int) (T, error)) (result T, stolen float64, err error) {
	return quietest(Read, tries, measure)
}

func quietest[T any](read func() Usage, tries int, measure func(try int) (T, error)) (result T, least float64, err error) {
	least = math.Inf(1)
	for try := 0; try < max(tries, 1) && least > Quiet; try++ {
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
