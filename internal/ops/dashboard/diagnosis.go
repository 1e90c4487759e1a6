package dashboard

import (
	"github.com/mwqueue/mw/internal/ops/doctor"
)

// A Diagnosis is the JSON form of a [doctor.Report], which "mw doctor -o json" also prints.
type Diagnosis struct {
	Findings []doctor.Finding `json:"findings" doc:"The most urgent first."`
	Good     []doctor.Check   `json:"good" doc:"The checks that passed."`
	Unknown  []doctor.Check   `json:"unknown" doc:"The checks that could not run, or that need another role."`
}

// NewDiagnosis converts a report. No field of the result is nil.
func NewDiagnosis(r doctor.Report) Diagnosis {
	return Diagnosis{
		Findings: append([]doctor.Finding{}, r.Findings...),
		Good:     append([]doctor.Check{}, r.Good...),
		Unknown:  append([]doctor.Check{}, r.Unknown...),
	}
}
