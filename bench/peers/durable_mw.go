package main

import (
	"context"
	"strconv"
	"strings"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/worker"
)

var addThree = mw.Define[int, int]("add-three", mw.Durable())

func measureDurableMW(ctx context.Context, t *trial, v values) error {
	servers, err := startRoles(ctx, t)
	if err != nil {
		return err
	}
	client, err := mw.Open(mw.ClientConfig{Servers: servers, Access: "none"})
	if err != nil {
		return err
	}
	return measureFunctions(ctx, t, v, client)
}

func measureDurableWithTokens(ctx context.Context, t *trial, v values) error {
	user, err := startSecured(ctx, t)
	if err != nil {
		return err
	}
	client, err := mw.Open(user)
	if err != nil {
		return err
	}
	return measureFunctions(ctx, t, v, client)
}

// measureDurableSpread gives each of the separate callers its own client, and spreads the clients and the workers over
// the masters.
func measureDurableSpread(ctx context.Context, t *trial, v values) error {
	user, err := startSecured(ctx, t)
	if err != nil {
		return err
	}
	urls := strings.Split(user.URL, ",")
	for i := range spreadWorkers {
		cmd := t.self("durable-worker", strconv.Itoa(slots))
		cmd.Env = append(cmd.Env, "MW_URL="+urls[i%len(urls)])
		if err := t.start(processName("worker", i, spreadWorkers), cmd); err != nil {
			return err
		}
	}
	if err := t.awaitWorkers(ctx, spreadWorkers); err != nil {
		return err
	}
	callers := make([]addThreeFunc, submitters)
	for i := range callers {
		user.URL = urls[i%len(urls)]
		client, err := mw.Open(user)
		if err != nil {
			return err
		}
		defer client.Close()
		callers[i] = addThreeWith(client)
	}
	return measureCalls(ctx, t, v, callers)
}

// measureFunctions starts a worker, and calls its function. It closes the client.
func measureFunctions(ctx context.Context, t *trial, v values, client *mw.Client) error {
	defer client.Close()
	if err := t.start("worker", t.self("durable-worker", strconv.Itoa(t.cfg.callers))); err != nil {
		return err
	}
	if err := t.awaitWorkers(ctx, 1); err != nil {
		return err
	}
	return measureCalls(ctx, t, v, t.sharedBy(addThreeWith(client)))
}

func addThreeWith(client *mw.Client) addThreeFunc {
	return func(ctx context.Context, n int) (int, error) {
		call, err := addThree.Submit(ctx, client, n)
		if err != nil {
			return 0, err
		}
		return call.Wait(ctx)
	}
}

// runDurableWorker is the main function of the worker process.
func runDurableWorker(ctx context.Context, slotCount string) error {
	slots, err := strconv.Atoi(slotCount)
	if err != nil {
		return err
	}
	dir, err := workerDir()
	if err != nil {
		return err
	}
	client, err := mw.Open(mw.ClientConfig{Access: "none"})
	if err != nil {
		return err
	}
	defer client.Close()
	mux := mw.NewMux()
	addThree.Handle(mux, func(ctx context.Context, n int) (_ int, err error) {
		for _, name := range stepNames {
			if n, err = mw.Step(ctx, name, func(context.Context) (int, error) { return n + 1, nil }); err != nil {
				return 0, err
			}
		}
		return n, nil
	})
	return mw.NewWorker(mw.WorkerConfig{Client: client, Mux: mux, Slots: slots, Worker: worker.Config{Dir: dir}}).Run(ctx)
}
