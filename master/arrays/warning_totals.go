package arrays

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/record/elementwarnings"
)

// warningTotals is the part of the countsRecord that describes the elements that succeeded with a warning.
type warningTotals struct {
	Warned   int                    `json:"warned,omitempty"`
	Warnings elementwarnings.Sample `json:"warnings,omitempty"`
}

func parseWarningTotals(data []byte) (t warningTotals) {
	_ = json.Unmarshal(data, &t) // fields of the wrong type stay zero
	return t
}

// add adds the warnings in a report. They must be saved in the transaction that deletes the report.
func (t *warningTotals) add(p Part) {
	t.Warned += p.Warned
	for _, position := range slices.Sorted(maps.Keys(p.Warnings)) {
		t.Warnings = t.Warnings.With(position, p.Warnings[position])
	}
}

// Warning returns the array's own warning, and a summary of the saved warnings of the successful elements. It
// returns "" if there are none.
func (a *Array) Warning() string {
	summary := a.warnings.Warnings.Summary(a.warnings.Warned, a.spec.Array.Number)
	if a.ownWarning == "" {
		return summary
	}
	return strings.TrimSuffix(a.ownWarning+"; "+summary, "; ")
}
