package local_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/api/remote"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// request runs one request of the HTTP API in a process with the master's role. Like a client of the API, it
// repeats the request after a crash or a temporary error.
func (d *scenario) request(ctx context.Context, serve func(context.Context, *coordinator.Client, *submit.Client) error) error {
	for {
		crashed, err := d.process(ctx, "master", func(ctx context.Context, at coordinator.Config, _ func()) error {
			c, err := submit.Open(submit.Config{Coordinator: at, HTTP: noWorkers})
			if err != nil {
				return err
			}
			sessions := coordinator.NewClient(at)
			defer sessions.Close()
			defer c.Close()
			return serve(ctx, sessions, c)
		})
		if !crashed && (err == nil || api.NewProblem(err).Status != 503) {
			return err
		}
		if err := async.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}

func manageToken(ctx context.Context, d *scenario, _ *submit.Client) error {
	var text string
	err := d.request(ctx, func(ctx context.Context, sessions *coordinator.Client, _ *submit.Client) (err error) {
		store := auth.Store{Sessions: sessions}
		if err := store.RevokeToken(ctx, "alice"); err != nil && !errors.Is(err, auth.ErrNoToken) { // Its secret was lost.
			return err
		}
		if text, err = store.CreateToken(ctx, auth.Token{Name: "alice", Role: auth.User}); err == nil {
			_, err = auth.NewVerifier(sessions).Verify(ctx, text)
		}
		return err
	})
	return errors.Join(err, d.request(ctx, func(ctx context.Context, sessions *coordinator.Client, _ *submit.Client) error {
		store := auth.Store{Sessions: sessions}
		if err := store.RevokeToken(ctx, "alice"); err != nil && !errors.Is(err, auth.ErrNoToken) {
			return err
		}
		if _, err := store.RevokeWithWork(ctx, "alice"); err != nil && !errors.Is(err, auth.ErrNoToken) {
			return err
		}
		if err := store.RecordRemoval(ctx, "alice"); err != nil {
			return err
		}
		switch _, err := auth.NewVerifier(sessions).Verify(ctx, text); {
		case err == nil:
			return errors.New("the revoked token is valid")
		case !errors.Is(err, auth.ErrUnauthenticated):
			return err
		}
		return nil
	}))
}

func managePrivateSecret(ctx context.Context, d *scenario, _ *submit.Client) error {
	ctx = caller.With(ctx, caller.Identity{Name: "alice", Verified: true})
	for _, value := range []string{"first", "second", ""} {
		if err := d.request(ctx, func(ctx context.Context, _ *coordinator.Client, c *submit.Client) error {
			if value != "" {
				return c.SetSecret(ctx, "key", value)
			}
			if err := c.RemoveSecret(ctx, "key"); !errors.Is(err, submit.ErrNoSecret) {
				return err
			}
			return nil
		}); err != nil {
			return err
		}
		if data, _, err := d.shell.Get(ctx, secret.Path("alice", "key")); string(data) != value {
			return fmt.Errorf("the secret is %q, want %q: %v", data, value, err)
		}
	}
	return nil
}

// runRemoteWorkers lets one remote worker receive a task and disappear. A second worker finishes the task and leaves.
func runRemoteWorkers(ctx context.Context, d *scenario, c *submit.Client) error {
	h, err := c.Submit(ctx, task.Spec{Key: "remote", Handler: "remote"})
	if err != nil {
		return err
	}
	who := remote.Caller{Token: "worker", Reserve: func(int) error { return nil }}
	for disappears := true; ; disappears = false {
		var instance string
		err := d.request(ctx, func(ctx context.Context, sessions *coordinator.Client, c *submit.Client) error {
			out, err := remote.NewService(sessions, c.Blobs(), nil, "", zerolog.Nop()).Register(ctx, who, api.WorkerRequest{Name: "r", Handlers: []string{"remote"}})
			instance = out.Instance
			return err
		})
		send := func(do func(context.Context, *remote.Worker) error) error {
			return d.request(ctx, func(ctx context.Context, sessions *coordinator.Client, c *submit.Client) error {
				w, err := remote.NewService(sessions, c.Blobs(), nil, "", zerolog.Nop()).Open(ctx, who, instance)
				if err != nil {
					return err
				}
				return do(ctx, w)
			})
		}
		var reports []api.JobReport
		for received := false; err == nil && !(disappears && received); received = len(reports) > 0 {
			if _, err := h.Result(ctx); !errors.Is(err, submit.ErrNotEnded) {
				break
			}
			err = send(func(ctx context.Context, w *remote.Worker) error {
				if _, err := w.Heartbeat(ctx, api.Heartbeat{}); err != nil {
					return err
				}
				out, err := w.Fetch(ctx, api.Fetch{Reports: reports, Max: 1, Wait: api.Duration(2 * time.Second)})
				for _, j := range out.Jobs {
					reports = []api.JobReport{{ID: j.ID, Outcome: "done"}}
				}
				return err
			})
		}
		if err == nil && !disappears {
			if err = send(func(ctx context.Context, w *remote.Worker) error { return w.Leave(ctx) }); err == nil || errors.Is(err, api.ErrLeaseExpired) {
				break
			}
		}
		if err != nil && !errors.Is(err, api.ErrLeaseExpired) {
			return err
		}
	}
	if err := expectStatus(ctx, h, task.StatusDone); err != nil {
		return err
	}
	for { // A registration whose response was lost must expire too.
		names, _, err := d.shell.Children(ctx, records.LeaseDir)
		if err != nil || len(names) == 0 {
			return err
		}
		if err := async.Sleep(ctx, 5*time.Second); err != nil {
			return fmt.Errorf("the leases %v remain: %w", names, err)
		}
	}
}
