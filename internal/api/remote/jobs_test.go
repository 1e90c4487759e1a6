package remote

import (
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestSizeCountsVariablesAndSecrets(t *testing.T) {
	j := job{spec: task.Spec{Payload: []byte("12"), Env: map[string]string{"A": "bc"}}, secrets: map[string]string{"K": "word"}}
	if got := j.size(); got != 10 {
		t.Errorf("the size is %d, want 10", got)
	}
}
