package main

import (
	"os"
	"strconv"
	"strings"
)

// mostStolen is the share of processor time, in percent, that the host of a virtual machine may
// withhold in a run that counts as quiet. Each wake-up of an idle processor waits for the host
// then, so times rise by much more than this share.
const mostStolen = 2

// A usage is the processor time of the whole machine since it was started, in ticks.
type usage struct {
	busy   int64
	stolen int64 // a processor had work, and the host ran something else
}

// readUsage gives zeros where the system does not tell.
func readUsage() usage {
	text, _ := os.ReadFile("/proc/stat")
	line, _, _ := strings.Cut(string(text), "\n")
	return parseUsage(line)
}

// parseUsage reads the first line of /proc/stat: "cpu", then user, nice, system, idle, iowait, irq,
// softirq and steal; see proc_stat(5).
func parseUsage(line string) usage {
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

// stolenSince is the percentage that the host has withheld, of the processor time that was wanted.
func (u usage) stolenSince(before usage) float64 {
	stolen := u.stolen - before.stolen
	return 100 * float64(stolen) / float64(max(stolen+u.busy-before.busy, 1))
}
