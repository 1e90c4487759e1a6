package local_test

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func TestLongCrashWhileSavingFailedHooks(t *testing.T) {
	for _, write := range []string{"master: set ", anyRole + ": create "} {
		for j := range 4 {
			f := fault{write + records.HookHealthPath, j&1 != 0, j&2 != 0}
			t.Run(fmt.Sprint(f), func(t *testing.T) {
				runSteps(t, []scenarioStep{{"failed hooks are saved", saveFailedHooks}}, []fault{f})
			})
		}
	}
}

// saveFailedHooks lets hooks fail until the master's record lists two of them. A master that crashes before its
// write can lose one failure.
func saveFailedHooks(ctx context.Context, d *scenario, c *submit.Client) error {
	var saved []records.HookFailure
	for i := range 3 {
		hook := &task.Spec{Handler: "try twice"} // fails, because it has no retries
		spec := task.Spec{Key: fmt.Sprint("failing hook ", i), Handler: "succeed", OnSuccess: hook}
		if err := submitAndExpect(ctx, c, spec, task.StatusDone); err != nil {
			return err
		}
		if err := async.Sleep(ctx, 6*virtualTimeout); err != nil { // covers a failover
			return err
		}
		data, _, _ := d.shell.Get(ctx, records.HookHealthPath) // The znode may not exist yet.
		if json.Unmarshal(data, &saved) == nil && len(saved) >= 2 {
			return nil
		}
	}
	return fmt.Errorf("saved failures = %v, want at least two", saved)
}
