package worker_test

import (
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

func TestWorkerHandsBackTheCommandsOfASecondOwner(t *testing.T) {
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg, Slots: 2, Programs: map[string]string{"copy": "/bin/cat"}})
	instance := p.instance("w1")
	key, err := new(seal.KeyCache).Ensure(t.Context(), p.s)
	if err != nil {
		t.Fatal(err)
	}
	sealed := func(spec task.Spec) task.Spec { return key.Seal(spec, nil, seal.TokenID{}) }
	expect := func(spec task.Spec, wantRun bool) {
		t.Helper()
		id := p.submit(string(spec.Encode()))
		p.assign(instance, id, "")
		p.awaitGone(task.AssignmentPath(instance, id))
		records, _, err := p.s.Children(t.Context(), task.Path(id))
		if hasRun := strings.Contains(strings.Join(records, " "), "attempt"); err != nil || hasRun != wantRun {
			t.Errorf("the task of %s has the records %v (error: %v), want an attempt: %t", spec.Owner, records, err, wantRun)
		}
	}
	awaitOwner := func(want string) {
		t.Helper()
		timeout := time.After(time.Minute)
		for updates := p.s.FollowData(t.Context(), task.WorkerPath(instance)); ; {
			select {
			case d := <-updates:
				if task.ParseRegistration(d.Bytes).BoundOwner == want {
					return
				}
			case <-timeout:
				t.Fatalf("the registration does not name the owner %q", want)
			}
		}
	}

	anns := sealed(task.Spec{Owner: "ann", Shell: "true"})
	expect(task.Spec{Owner: "bob", Shell: "true"}, true) // An unverified owner binds nothing.
	expect(anns, true)
	awaitOwner("ann")
	expect(sealed(task.Spec{Owner: "bob", Shell: "true", AtMostOnce: true}), false)
	expect(sealed(task.Spec{Owner: "bob", Handler: "copy"}), false)
	expect(task.Spec{Owner: "bob", Shell: "true"}, true)
	expect(anns, true)

	// A later owner with the same name is another person.
	sessions := coordinator.NewClient(cfg)
	defer sessions.Close()
	if err := (auth.Store{Sessions: sessions}).RecordRemoval(t.Context(), "ann"); err != nil {
		t.Fatal(err)
	}
	expect(anns, false)
	awaitOwner("ann (removed)")
}
