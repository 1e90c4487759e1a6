package ops

import (
	"errors"
	"testing"

	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A sealedElement is the host of an array element that a token has submitted.
type sealedElement struct{ parent.Host }

func (sealedElement) Identity() (parent.Adoption, string) {
	return parent.Adoption{Parent: "task-0000000001.0", Depth: 1, First: true, Sealed: true}, "key"
}

func TestVerifiedParentNeedsATokenForAChildWithSecrets(t *testing.T) {
	withSecret := task.Spec{Shell: "true", Secrets: map[string]string{"A": "a"}}
	for _, test := range []struct {
		spec     task.Spec
		isDirect bool
		want     error
	}{
		{withSecret, true, errUnverifiedChild},
		{task.Spec{Shell: "true", OnFailure: &withSecret}, true, errUnverifiedChild},
		{withSecret, false, nil},
		{task.Spec{Shell: "true"}, true, nil},
	} {
		children := ChildSubmitter[bool]{Parent: parent.NewAttempt(sealedElement{}), Direct: test.isDirect}
		isCreated, err := children.Submit(t.Context(), test.spec, submit.Elements{}, func(task.Spec) (bool, error) { return true, nil })
		if !errors.Is(err, test.want) || isCreated != (test.want == nil) {
			t.Errorf("%s, direct %v: created %v, %v; want %v", test.spec.Encode(), test.isDirect, isCreated, err, test.want)
		}
	}
}
