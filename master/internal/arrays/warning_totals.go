package arrays

import (
	"encoding/json"
	"slices"

	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/task"
)

// parseWarnings returns the part of the countsRecord that describes the elements that succeeded with a warning.
func parseWarnings(data []byte) (s warning.Sample) {
	_ = json.Unmarshal(data, &s) // fields of the wrong type stay zero
	return s
}

// addWarnings adds the warnings in a report. They must be saved in the transaction that deletes the report.
func (a *Array) addWarnings(p Part) {
	a.warnings.Merge(warning.Sample{Warned: p.Warned, Lists: p.WarningLists, Texts: p.Warnings})
}

// Warnings returns the array's own warnings, and a summary of the saved warnings of the successful elements.
func (a *Array) Warnings() []task.Warning {
	return slices.Concat(a.ownWarnings, a.warnings.Summary(a.spec.Array.Number))
}

// Warning returns the messages of [Array.Warnings], or "" if there are none.
func (a *Array) Warning() string { return warning.Text(a.Warnings()) }
