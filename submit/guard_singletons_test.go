package submit

import (
	"testing"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A transaction that bypasses the serialWriter starves behind the client's other submits with idempotency keys. The
// writer also mistakes it for another client, and slows down.
func TestKeyedSingletonIsNotMistakenForAnotherClient(t *testing.T) {
	t.Parallel()
	c, _ := clientAndSession(t)
	for _, spec := range []task.Spec{{Key: "a"}, {Key: "b", Name: "solo", Singleton: true}, {Key: "c"}} {
		spec.Shell = "true"
		if _, err := c.client.Submit(t.Context(), spec); err != nil {
			t.Fatal(err)
		}
	}
	if c.serial.contended.Load() != nil {
		t.Error("the client pauses for another client, but there is none")
	}
}

func TestSingletonIsGuardedBeforeFirstMaster(t *testing.T) {
	t.Parallel()
	c, s := openSession(t, zktest.NewServer(t).Addr())
	if _, err := c.client.Submit(t.Context(), task.Spec{Shell: "true", Name: "solo", Singleton: true}); err != nil {
		t.Fatal(err)
	}
	if stat, _, err := s.Exists(t.Context(), task.SchedulesPath); err != nil || stat.Version != 1 {
		t.Errorf("the guard has the version %d, %v, want 1", stat.Version, err)
	}
}
