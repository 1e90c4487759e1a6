package attempts

import (
	"bytes"

	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/task"
)

// MaskedResultWarning is the warning of an attempt whose result contained one of its secrets.
const MaskedResultWarning = "the result contained the value of a secret, which was replaced with " + secret.MaskReplacement

// MaskRecord masks the result and the error of an attempt. Programs read the result, so a change to it is recorded.
func MaskRecord(m *secret.Masker, r *task.Attempt) {
	if masked := m.Bytes(r.Result); !bytes.Equal(masked, r.Result) {
		r.Result, r.ResultMasked = masked, true
		warning.Add(r, warning.New(warning.MaskedResult, MaskedResultWarning))
	}
	r.Error = m.Excerpt(r.Error)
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

// MaskedInputWarning returns the warning of an attempt that has received a masked result from a dependency.
func MaskedInputWarning(dependency task.ID) string {
	return "the result of its dependency " + string(dependency) + " has " + secret.MaskReplacement + " in place of the value of a secret"
}

// LooksMasked reports whether a result contains the replacement of a secret.
func LooksMasked(result []byte) bool { return bytes.Contains(result, []byte(secret.MaskReplacement)) }
