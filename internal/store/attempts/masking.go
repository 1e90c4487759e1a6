package attempts

import (
	"bytes"
	"strings"

	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/task"
)

// MaskRecord masks the error of an attempt, and rejects a result that contains a secret.
func MaskRecord(m *secret.Masker, r *task.Attempt) {
	r.Error = m.Excerpt(r.Error)
	if err := m.Check("the result", r.Result); err != nil {
		RejectResult(r, m.Excerpt(err.Error()))
	}
}

// RejectResult discards an attempt's result. A successful attempt fails without a retry, which would repeat its
// side effects. Any other attempt keeps its outcome and its retries.
func RejectResult(r *task.Attempt, reason string) {
	r.Result, r.Error = nil, strings.TrimPrefix(r.Error+"; "+reason, "; ")
	if r.Outcome == task.OutcomeDone {
		r.Outcome, r.Permanent = task.OutcomeFailed, true
	}
}

// MaskedStdoutWarning is the warning of an attempt whose stdout contained one of its secrets. Stdout is often
// data, such as a database dump. Stderr gets no warning.
const MaskedStdoutWarning = warning.MaskedStdoutPhrase

// MaskStdout returns the masked form of an attempt's stdout, and records a change to it.
func MaskStdout(m *secret.Masker, stdout []byte, r *task.Attempt) []byte {
	masked := m.Bytes(stdout)
	if !bytes.Equal(masked, stdout) {
		WarnMaskedStdout(r)
	}
	return masked
}

// WarnMaskedStdout adds [MaskedStdoutWarning] to a record.
func WarnMaskedStdout(r *task.Attempt) {
	warning.Add(r, warning.New(warning.MaskedStdout, MaskedStdoutWarning))
}
