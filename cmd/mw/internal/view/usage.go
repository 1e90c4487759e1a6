package view

import (
	"fmt"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
)

// UsageText formats the resources that an attempt used, beside those that its task requested. It
// returns "" if the attempt was not measured.
func UsageText(a task.Attempt, needs task.Amounts) string {
	cpu, memory := UsageCells(&a)
	if memory == "" {
		return ""
	}
	if took := a.Ended.Sub(a.Started); took > 0 {
		cpus := task.Demand{Needs: needs}.Slots()
		cpu += fmt.Sprintf(" (%.1f of %d CPUs)", float64(a.CPUMillis)/1000/took.Seconds(), cpus)
	}
	if n := ops.AttemptNeeds(&a, needs)[task.Memory]; n > 0 {
		memory += " of " + task.SizeText(n)
	}
	return "CPU time " + cpu + ", peak memory " + memory
}

// UsageCells formats an attempt's CPU time and peak memory. Both are empty if a is nil or was not
// measured.
func UsageCells(a *task.Attempt) (cpu, memory string) {
	if a == nil || a.PeakMemory <= 0 {
		return "", ""
	}
	return console.FormatDuration(time.Duration(a.CPUMillis) * time.Millisecond), task.SizeText(a.PeakMemory)
}
