package guard

import (
	"os/exec"
	"testing"

	"github.com/google/uuid"
)

// A process shows an empty environment during exec. Its tag must be found even if it calls exec
// continuously.
func TestTagIsFoundDuringRepeatedExec(t *testing.T) {
	const again = `exec sh -c "$0" "$0"`
	for range 40 {
		instance := uuid.NewString()
		cmd := exec.Command("sh", "-c", again, again)
		cmd.Env = []string{"PATH=/usr/bin:/bin", "MW_WORKER=" + instance, "MW_FENCE=1"}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		n := KillInstances([]string{instance})
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if n != 1 {
			t.Fatalf("%d processes killed, want 1; it ended with %v", n, cmd.ProcessState)
		}
	}
}
