package task

import (
	"errors"
	"fmt"

	"github.com/mwqueue/mw/internal/records"
)

// attachKeyLength is the length of a public key in base64.
const attachKeyLength = 43

func (s *Spec) validateNodes() error {
	switch {
	case s.Nodes == 0 && s.AttachKey == "":
	case s.Nodes < 0 || s.Nodes > records.MaxGangNodes:
		return fmt.Errorf("task: spec: nodes is %d, must be from 1 to %d", s.Nodes, records.MaxGangNodes)
	case s.Shell == "" && len(s.Argv) == 0:
		return errors.New("task: spec: only a command can have nodes or be interactive")
	case s.Nodes > 1 && s.Array != nil:
		return errors.New("task: spec: the elements of a job array run on one node each; submit one multi-node task per element")
	case s.AttachKey == "":
	case len(s.AttachKey) != attachKeyLength || s.Nodes == 0:
		return errors.New("task: spec: attach_key must be an Ed25519 public key, and requires nodes")
	case s.Array != nil || len(s.Stdin) > 0 || s.Retries > 0:
		return errors.New("task: spec: an interactive task cannot have an array, stdin, a script or retries")
	}
	return nil
}
