package secret

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// This file detects secrets in data that programs read, such as results. Masking would corrupt such data.

// NewTaskMasker is like [NewMasker] for a task's secrets, by variable. Only such a Masker supports [Masker.Check].
func NewTaskMasker(secrets map[string]string) *Masker {
	m := NewMasker(slices.Collect(maps.Values(secrets)))
	if m != nil {
		m.secrets = secrets
	}
	return m
}

// Check returns a [ContainedError] if masking would change the data. The subject names the data, as in "the result".
func (m *Masker) Check(subject string, data []byte) error {
	if m == nil || !m.matches(data) {
		return nil
	}
	occurs := func(pattern string) bool { return bytes.Contains(data, []byte(pattern)) }
	for _, variable := range slices.Sorted(maps.Keys(m.secrets)) {
		if slices.ContainsFunc(patterns(m.secrets[variable]), occurs) {
			return ContainedError{subject, []string{variable}}
		}
	}
	return ContainedError{Subject: subject}
}

func (m *Masker) matches(data []byte) bool {
	var state int32
	for _, c := range data {
		if state = m.step(state, c); m.nodes[state].match > 0 {
			return true
		}
	}
	return false
}

// A ContainedError reports that data cannot be stored, because it contains a secret. Its text never has the value.
type ContainedError struct {
	Subject   string
	Variables []string // one of these variables holds the secret
}

func (e ContainedError) Error() string {
	return fmt.Sprintf("%s contains the value of the secret $%s, so it was not stored; %s",
		e.Subject, strings.Join(e.Variables, " or $"), remedy)
}

const remedy = "leave the secret out, or give the secret a value that does not occur in the data"

// A MaskedError reports that stored data is unusable, because a secret was masked in it. Only 1.6.0 and older
// releases store such results and steps. The string names the data, as in "the result".
type MaskedError string

func (e MaskedError) Error() string {
	return fmt.Sprintf("%s was stored with %s in place of the value of a secret; %s, and run the task again",
		string(e), MaskReplacement, remedy)
}
