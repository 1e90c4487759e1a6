package worker

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/mwqueue/mw/task"
)

func TestSpecBeatsWorkerAndOwnVariablesBeatBoth(t *testing.T) {
	base := []string{"HOME=/home/w", "A=worker", "A1=worker", "LANG=C", "LANG=C.UTF-8", "no variable", "MW_NAME=worker", "MW_FENCE=worker"}
	a := &attempt{instance: "w-1", task: "task-0000000042", number: 2, fence: 7, result: "/r", spec: task.Spec{
		Env: map[string]string{"A": "spec=1", "PATH": "/spec", "PWD": "/spec", "MW_AFTER": "spec", "MW_DEADLINE": "spec", "EMPTY": ""},
	}}
	want := []string{
		"A1=worker", "A=spec=1", "EMPTY=", "HOME=/home/w", "LANG=C.UTF-8",
		"MW_ATTEMPT=2", "MW_FENCE=7", "MW_QUEUE=default", "MW_RESULT=/r", "MW_TASK_ID=task-0000000042", "MW_WORKER=w-1",
		"PATH=/spec", "PWD=/scratch",
	}
	if diff := cmp.Diff(want, environ(base, a, "/scratch", time.Time{})); diff != "" {
		t.Errorf("environment (-want +got):\n%s", diff)
	}
}
