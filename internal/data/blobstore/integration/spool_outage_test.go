package integration_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A cluster has a master and a store, and runs in virtual time.
type cluster struct {
	*submit.Client
	t          *testing.T
	at         coordinator.Config
	store      *faultyStore
	dir        string // of the worker
	stopWorker func()
	running    sync.WaitGroup
}

func newCluster(t *testing.T) *cluster {
	server := zktest.NewServer(t, zktest.InMemory, func(cfg *zkserver.Config) { cfg.Tick = 25 * time.Second })
	c := &cluster{t: t, store: newFaultyStore(t), dir: t.TempDir()}
	c.at = coordinator.Config{Servers: []string{server.Addr()}, SessionTimeout: 50 * time.Second, Dial: server.Dial}
	blobstore.OpenS3 = func(string, string, string) (blob.Backend, error) { return c.store, nil }
	c.Client = must(submit.Open(submit.Config{Coordinator: c.at}))
	t.Cleanup(func() {
		c.Close()
		c.running.Wait()
		time.Sleep(time.Minute) // the ZooKeeper client library closes a disconnected session late
		blobstore.OpenS3 = nil
	})
	m := must(master.New(master.Config{Coordinator: c.at, Listener: zktest.NewListener(), Retention: 2 * time.Minute}))
	c.running.Go(func() { _ = m.Run(t.Context()) })
	time.Sleep(time.Second)
	must(c.Blobs().Configure(t.Context(), blobstore.Change{Location: &blobstore.Location{URL: "s3://bucket"}}))
	return c
}

var text = bytes.Repeat([]byte("output\n"), 3000)

// startWorker starts a worker with one slot. The returned channel is closed when the worker has exited.
func (c *cluster) startWorker(cfg worker.Config, drain <-chan struct{}) <-chan struct{} {
	result := func(size int) worker.Handler {
		return func(_ context.Context, t worker.Task) ([]byte, error) { return nil, t.SetResult(make([]byte, size)) }
	}
	cfg.Coordinator, cfg.Listener, cfg.Name, cfg.Dir = c.at, zktest.NewListener(), "w", c.dir
	cfg.Slots, cfg.Offers = 1, task.Amounts{"license": 1}
	cfg.Handlers = map[string]worker.Handler{
		"print": func(context.Context, worker.Task) ([]byte, error) { return text, nil },
		"fail":  func(context.Context, worker.Task) ([]byte, error) { return text, errors.New("failed") },
		"list": func(_ context.Context, t worker.Task) ([]byte, error) {
			return nil, t.SetResult(fmt.Appendf(nil, `["a",%*s]`, task.MaxResult, `"b"`))
		},
		"medium": result(2 << 10), "large": result(task.MaxResult + 1),
	}
	w, exited := must(worker.New(cfg)), make(chan struct{})
	ctx, cancel := context.WithCancel(c.t.Context())
	c.stopWorker = func() { cancel(); <-exited }
	c.running.Go(func() {
		defer close(exited)
		_ = w.Run(ctx, drain)
	})
	return exited
}

func (c *cluster) submit(spec task.Spec) *submit.Handle { return must(c.Submit(c.t.Context(), spec)) }

// finish checks that a task ends with the status within the limit.
func (c *cluster) finish(h *submit.Handle, want task.Status, limit time.Duration) submit.Result {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), limit)
	defer cancel()
	r, err := h.Wait(ctx)
	if r.Status != want {
		c.t.Fatalf("%s is %q, want %q: %v %s", h.ID(), r.Status, want, err, r.Last.Error)
	}
	return r
}

func (c *cluster) checkUploaded(attempts ...task.Attempt) {
	c.t.Helper()
	for _, a := range attempts {
		if !c.store.has(blobstore.ArtifactKey(a.Artifacts, blob.Sum(text))) || a.Artifacts.Stdout != string(blob.Sum(text)) {
			c.t.Errorf("the store lacks the output in %+v", a.Artifacts)
		}
	}
}

func TestLongFiveMinuteOutage(t *testing.T) {
	for name, f := range map[string]fault{"refusing": refusing, "denying": denying, "hanging": hanging, "full": full} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { testOutage(t, f) }) })
	}
}

func testOutage(t *testing.T, f fault) {
	c, ctx, license := newCluster(t), t.Context(), task.Amounts{"license": 1}
	c.startWorker(worker.Config{}, nil)
	source := c.submit(task.Spec{Handler: "large"})
	c.finish(source, task.StatusDone, time.Second)

	// These tasks need the store. There are more of them than a worker lends slots to.
	var waiting []*submit.Handle
	soon := time.Now().Add(5 * time.Second)
	for i := range 10 {
		in := &task.Inputs{Namespace: "shared", Arguments: string(must(c.Blobs().PutInput(ctx, fmt.Appendf(nil, `{"payload":%d}`, i))))}
		waiting = append(waiting,
			c.submit(task.Spec{Handler: "print", At: soon, Inputs: in, AtMostOnce: true, Timeout: task.Duration(time.Second)}),
			c.submit(task.Spec{Handler: "print", At: soon, After: []task.After{{Task: source.ID()}}, Needs: license}),
			c.submit(task.Spec{Handler: "large", At: soon, Needs: license, Exclusive: i == 0}))
	}
	array := func(spec task.Spec) *submit.Handle {
		spec.Array = &task.Array{Count: 3}
		return c.Handle(must(c.SubmitArray(ctx, spec, submit.Elements{})).ID())
	}
	waiting = append(waiting, array(task.Spec{Handler: "large", At: soon}),
		array(task.Spec{Handler: "print", At: soon, After: []task.After{{Task: source.ID()}}}))
	c.store.set(f)
	time.Sleep(30 * time.Second)

	var finished []task.Attempt
	for end := time.Now().Add(5 * time.Minute); time.Now().Before(end); time.Sleep(29 * time.Second) {
		finished = append(finished,
			c.finish(c.submit(task.Spec{Handler: "print", Needs: license}), task.StatusDone, 5*time.Second).Last,
			c.finish(c.submit(task.Spec{Handler: "fail"}), task.StatusFailed, 5*time.Second).Last)
	}
	elements := array(task.Spec{Handler: "print"})
	c.finish(elements, task.StatusDone, 5*time.Second)
	c.finish(waiting[2], "", time.Second) // its result is not in the store
	if w := must(c.Workers(ctx))[0]; w.Spooled < len(finished) || w.StoreError == "" || w.Fault != "" {
		t.Errorf("registration during the outage: %s", w.Encode())
	}

	c.store.set(nil)
	time.Sleep(3 * time.Minute) // a hung request takes two minutes to fail
	for _, h := range waiting {
		if r := c.finish(h, task.StatusDone, time.Second); r.Attempts > 1 {
			t.Errorf("%s needed %d attempts", h.ID(), r.Attempts)
		}
	}
	records := c.Blobs().NewElementReader(c.Blobs().Store(0), must(c.Blobs().Namespace(ctx, elements.ID())), 2)
	for position := range 3 {
		e, found, err := records.Find(ctx, position)
		if !found {
			t.Fatalf("the store has no record of element %d: %v", position, err)
		}
		finished = append(finished, e.Attempt)
	}
	collecting, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	must(c.Blobs().Collect(collecting))
	c.checkUploaded(finished...)
	if w := must(c.Workers(ctx))[0]; w.Spooled+w.Lent+len(w.Suspended)+len(w.StoreError) > 0 {
		t.Errorf("registration after the outage: %s", w.Encode())
	}
}

func TestLongArrayThatWaitsForTheStoreLeavesRoomForOtherTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.startWorker(worker.Config{}, nil)
		c.store.set(hanging)
		array := must(c.SubmitArray(t.Context(), task.Spec{Handler: "large", Array: &task.Array{Count: 100_000}}, submit.Elements{}))
		c.finish(c.submit(task.Spec{Handler: "print"}), task.StatusDone, 20*time.Second)
		time.Sleep(20 * time.Second)
		if n := len(must(c.Workers(t.Context()))[0].Parked); n < 256 || n > 260 {
			t.Errorf("%d elements of %s are parked, want about 256", n, array.ID())
		}
	})
}

func TestOnlyATemporaryWorkerStaysForItsSpool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, drain := newCluster(t), make(chan struct{})
		exitsWithin := func(exited <-chan struct{}, limit time.Duration) bool {
			select {
			case <-exited:
				return true
			case <-time.After(limit):
				return false
			}
		}
		exited := c.startWorker(worker.Config{Leave: true}, drain)
		c.store.set(refusing)
		r := c.finish(c.submit(task.Spec{Handler: "print"}), task.StatusDone, 5*time.Second)
		if close(drain); !exitsWithin(exited, 10*time.Second) {
			t.Fatal("a permanent worker did not exit")
		}
		if exited = c.startWorker(worker.Config{IdleTimeout: time.Second}, nil); exitsWithin(exited, time.Minute) {
			t.Fatal("a temporary worker exited with a spool")
		}
		if c.store.set(nil); !exitsWithin(exited, 10*time.Second) {
			t.Fatal("a temporary worker did not exit after the outage")
		}
		c.checkUploaded(r.Last)

		drain = make(chan struct{})
		exited = c.startWorker(worker.Config{Temporary: true, Leave: true}, drain)
		c.store.set(refusing)
		r = c.finish(c.submit(task.Spec{Handler: "print"}), task.StatusDone, 5*time.Second)
		if close(drain); exitsWithin(exited, time.Minute) {
			t.Fatal("the worker of a temporary host exited with a spool")
		}
		if c.store.set(nil); !exitsWithin(exited, time.Minute) {
			t.Fatal("the worker of a temporary host did not exit after the outage")
		}
		c.checkUploaded(r.Last)
	})
}

// The history drops a result of this size, so the dependent needs the blob.
func TestDependentWaitsForASpooledResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.startWorker(worker.Config{}, nil)
		c.store.set(full)
		source := c.submit(task.Spec{Handler: "medium"})
		time.Sleep(20 * time.Minute)
		dependent := c.submit(task.Spec{Handler: "print", After: []task.After{{Task: source.ID()}}})
		c.finish(dependent, "", time.Minute)
		c.finish(c.submit(task.Spec{Handler: "print"}), task.StatusDone, time.Second)
		c.store.set(nil)
		c.finish(dependent, task.StatusDone, 10*time.Second)
	})
}
