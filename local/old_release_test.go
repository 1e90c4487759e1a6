package local_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/direct"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// An oldCluster is a server whose active master has the capabilities of release 1.5.0.
type oldCluster struct {
	*testing.T
	cfg      coordinator.Config
	session  *coordinator.Session // the master's session
	endpoint *direct.Listener
}

func oldCapabilities() []string {
	return slices.DeleteFunc(task.Words(), func(word string) bool { return word == records.CancelTree })
}

func newOldCluster(t *testing.T) *oldCluster {
	c := &oldCluster{T: t, cfg: coordinator.Config{Servers: []string{zktest.NewServer(t).Addr()}}}
	var err error
	c.session, err = coordinator.Connect(t.Context(), c.cfg)
	c.check(err)
	t.Cleanup(func() { c.session.Close() })
	c.endpoint, err = direct.ListenAs("127.0.0.1", c.session.LocalAddr(), c.session.ServerAddr(), "")
	c.check(err)
	t.Cleanup(c.endpoint.Close)
	c.endpoint.SetInstance(c.session.Name())
	server := &http.Server{Handler: http.NotFoundHandler()}
	go server.Serve(c.endpoint.HTTP())
	t.Cleanup(func() { server.Close() })
	term := task.Term{Master: "old:1", Version: "1.5.0", Knows: oldCapabilities(), Direct: c.endpoint.Record()}
	_, err = c.session.CampaignAs(t.Context(), term)
	c.check(err)
	return c
}

func (c *oldCluster) check(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *oldCluster) runMaster(ctx context.Context) error {
	m, err := master.New(master.Config{Coordinator: c.cfg})
	if err != nil {
		return err
	}
	return m.Run(ctx)
}

func (c *oldCluster) runWorker(ctx context.Context) error {
	handlers := map[string]worker.Handler{"work": func(context.Context, worker.Task) ([]byte, error) { return nil, nil }}
	w, err := worker.New(worker.Config{Coordinator: c.cfg, Name: "new", Slots: 1, Dir: c.TempDir(), Handlers: handlers})
	if err != nil {
		return err
	}
	return w.Run(ctx, nil)
}

func (c *oldCluster) client() *submit.Client {
	client, err := submit.Open(submit.Config{Coordinator: c.cfg})
	c.check(err)
	c.Cleanup(func() { client.Close() })
	return client
}

func TestEveryRoleRefusesARunningOldMaster(t *testing.T) {
	c := newOldCluster(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, submitErr := c.client().Submit(ctx, task.Spec{Handler: "work"})
	for role, err := range map[string]error{"master": c.runMaster(ctx), "worker": c.runWorker(ctx), "client": submitErr} {
		if !errors.Is(err, task.ErrOldRelease) {
			t.Errorf("%s: %v, want ErrOldRelease", role, err)
		}
	}
}

// The old master is killed, but its session has not expired. An old worker with free slots keeps running.
func TestClusterStartsOnTheRecordsOfAnOldCluster(t *testing.T) {
	c := newOldCluster(t)
	c.endpoint.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	stray, err := coordinator.Connect(ctx, c.cfg)
	c.check(err)
	defer stray.Close()
	registration := task.Registration{Slots: 100, Version: "1.5.0", Knows: oldCapabilities()}
	_, err = stray.Multi(ctx,
		coordinator.CreateOp(task.AssignmentsPath("old"), nil, coordinator.Persistent),
		coordinator.CreateOp(task.WorkerPath("old"), registration.Encode(), coordinator.Ephemeral))
	c.check(err)

	client := c.client()
	submitted, err := client.Submit(ctx, task.Spec{Handler: "work"})
	c.check(err)
	exits := make(chan error, 2)
	go func() { exits <- c.runMaster(ctx) }()
	go func() { exits <- c.runWorker(ctx) }()
	c.check(c.session.Close())

	result, err := submitted.Wait(ctx) // The old worker would never report the task.
	if err != nil || result.Status != task.StatusDone {
		t.Errorf("result = %+v, %v, want done", result, err)
	}
	workers, err := client.Workers(ctx)
	isExplained := func(w submit.Worker) bool { return w.HealthReason == registration.CheckRelease().Error() }
	if err != nil || !slices.ContainsFunc(workers, isExplained) {
		t.Errorf("workers = %+v, %v, want the old worker with its remedy", workers, err)
	}
	cancel()
	for range cap(exits) {
		if err := <-exits; err != nil && !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	}
}
