package option

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// The parallel_ files implement the options that "mw each" shares with GNU parallel. They parse the
// values, reshape the input rows, and read and write parallel's job log and result directories.

// ParseJobs parses the value of --jobs. A limit of 0 means that only the workers' slots limit the
// array. GNU parallel also accepts values that are relative to the number of CPUs, such as 200% or
// -1. Those give no limit, and exact is false unless they mean one job per CPU.
func ParseJobs(text string) (limit int, exact bool, err error) {
	digits, isShare := strings.CutSuffix(text, "%")
	n, err := strconv.Atoi(digits)
	switch {
	case err != nil || isShare && n <= 0:
		return 0, false, fmt.Errorf("got %q, want a number such as 8, or 0 for no limit", text)
	case isShare:
		return 0, n == 100, nil
	case strings.HasPrefix(text, "-"), text == "+0":
		return 0, n == 0, nil
	}
	return n, true, nil
}

// A Halt is a parsed --halt option. The zero value never halts.
type Halt struct {
	Soon    bool // running jobs may finish
	count   int
	percent float64
}

// ParseHalt parses the value of --halt, such as "now,fail=1" or "soon,fail=20%".
func ParseHalt(text string) (h Halt, err error) {
	switch text {
	case "never", "0":
		return Halt{}, nil
	case "1":
		return Halt{Soon: true, count: 1}, nil
	case "2":
		return Halt{count: 1}, nil
	}
	when, rule, _ := strings.Cut(text, ",")
	event, amount, _ := strings.Cut(rule, "=")
	if event == "success" || event == "done" {
		return h, errors.New("an array can stop only after failures; to stop after a success, let the command run: mw cancel $MW_TASK_ID")
	}
	h.Soon = when == "soon"
	if share, ok := strings.CutSuffix(amount, "%"); ok {
		h.percent, err = strconv.ParseFloat(share, 64)
	} else {
		h.count, err = strconv.Atoi(amount)
	}
	if err != nil || when != "now" && !h.Soon || event != "fail" || h.count < 1 && !(h.percent > 0 && h.percent <= 100) {
		return Halt{}, fmt.Errorf("got %q, want a rule such as now,fail=1 or soon,fail=20%%", text)
	}
	return h, nil
}

// MaxFails returns the number of failures that halts an array of n jobs, or 0.
func (h Halt) MaxFails(n int) int {
	if h.percent == 0 {
		return h.count
	}
	return max(int(math.Ceil(h.percent*float64(n)/100)), 1)
}
