package submit_test

import (
	"bytes"
	"context"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A readCounter is a connection that counts the requests for single tasks.
type readCounter struct {
	net.Conn
	reads *atomic.Int64
}

func (c readCounter) Write(p []byte) (int, error) {
	c.reads.Add(int64(bytes.Count(p, []byte(task.TasksPath+"/task-"))))
	return c.Conn.Write(p)
}

func openCounting(t *testing.T, service coordinator.Config, reads *atomic.Int64) *submit.Client {
	service.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return readCounter{conn, reads}, nil
	}
	c := must(submit.Open(submit.Config{Coordinator: service}))
	t.Cleanup(func() { c.Close() })
	return c
}

func listedIDs(tasks []submit.Task) (ids []task.ID) {
	for _, found := range tasks {
		ids = append(ids, found.ID)
	}
	return ids
}

func TestHandlerFilterReadsFewTasksOfLongQueue(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	await := func(what string, isTrue func() bool) {
		t.Helper()
		for !isTrue() {
			select {
			case <-ctx.Done():
				t.Fatal("timed out before ", what)
			case <-time.After(20 * time.Millisecond):
			}
		}
	}
	c := &cluster{t: t, service: coordinator.Config{Servers: []string{zktest.NewServer(t).Addr()}, SessionTimeout: coordinator.LongTimeout}}
	first, second := must(master.New(master.Config{Coordinator: c.service})), must(master.New(master.Config{Coordinator: c.service}))
	firstTerm, stopFirst := context.WithCancel(ctx)
	defer stopFirst()
	c.run(func(context.Context) error {
		_ = first.Run(firstTerm) // The test fails below if this master does not lead.
		return nil
	})
	await("the first term", func() bool { return first.View(ctx).Role == "leading" })
	c.run(second.Run)
	few := func(ctx context.Context, t worker.Task) ([]byte, error) {
		if string(t.Payload) == `"run"` {
			<-ctx.Done()
		}
		return nil, ctx.Err()
	}
	w := must(worker.New(worker.Config{Coordinator: c.service, Dir: t.TempDir(), Slots: 2,
		Queues: []string{task.DefaultQueue}, Handlers: map[string]worker.Handler{"few": few}}))
	c.run(func(ctx context.Context) error { return w.Run(ctx, nil) })

	var reads atomic.Int64
	queue := openCounting(t, c.service, &reads)
	var want []task.ID
	add := func(spec task.Spec) *submit.Handle {
		spec.Handler = "few"
		h := must(queue.Submit(ctx, spec))
		want = slices.Insert(want, 0, h.ID())
		return h
	}
	must(add(task.Spec{}).Wait(ctx))
	running := add(task.Spec{Payload: []byte(`"run"`)})
	add(task.Spec{After: []task.After{{Task: running.ID()}}})
	add(task.Spec{At: time.Now().Add(time.Hour)})
	add(task.Spec{Queue: "idle", Name: "other", Payload: []byte(`"` + strings.Repeat("x", 100<<10) + `"`)})
	mustHold := func(_ task.ID, err error) {
		if err != nil {
			t.Errorf("hold: %v", err)
		}
	}
	held := add(task.Spec{Queue: "idle"}).ID()
	mustHold(held, queue.HoldMany(ctx, []task.ID{held}, mustHold))
	const others = 5100
	must(queue.SubmitMany(ctx, slices.Repeat([]task.Spec{{Handler: "many", Name: "few"}}, others)))

	q := submit.Query{Handler: "few"}
	check := func(active *master.Master) {
		await("the term", func() bool { return active.View(ctx).Role == "leading" })
		await("the index gave a complete page", func() bool {
			page := must(queue.Tasks(ctx, q))
			return !page.More && page.Read < 100 && slices.Equal(listedIDs(page.Tasks), want)
		})
		reads.Store(0)
		if got := must(queue.Matching(ctx, q)); !slices.Equal(got, want) {
			t.Errorf("the handler has the tasks %v, want %v", got, want)
		}
		if n := reads.Load(); n == 0 || n >= others {
			t.Errorf("the search took %d reads beside %d other tasks", n, others)
		}
	}
	check(first)
	stopFirst()
	check(second)
}
