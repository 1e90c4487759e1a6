package main

import (
	"context"
	"net"
	"time"

	"github.com/hibiken/asynq"
)

// asynqKind configures asynq. Redis needs "appendfsync always" to sync before each reply. An idle
// asynq worker polls once per second by default, so the interval is lowered.
var asynqKind = kind{
	name: "asynq", figures: basic,
	programs: []program{{name: "redis-server", install: fromConda, pack: "redis-server"}},
	done:     "its handler has returned",
	start: func(ctx context.Context, t *trial) (*queue, error) {
		address, err := freeAddress()
		if err != nil {
			return nil, err
		}
		redis, err := t.versionOf("redis-server", "--version")
		if err != nil {
			return nil, err
		}
		t.version = moduleVersion("github.com/hibiken/asynq") + " on Redis " + redis
		host, port, _ := net.SplitHostPort(address)
		cmd := t.command(t.found["redis-server"], "--bind", host, "--port", port, "--dir", t.dir, "--appendonly", "yes", "--appendfsync", "always", "--save", "")
		if err := t.startServer(ctx, "server", address, cmd); err != nil {
			return nil, err
		}
		completions, err := t.startWorkers(address)
		return &queue{nodes: []string{address}, dial: openAsynq, completions: completions}, err
	},
	work: func(_ context.Context, address string, count func(stage)) error {
		s := asynq.NewServer(asynq.RedisClientOpt{Addr: address}, asynq.Config{Concurrency: slots, TaskCheckInterval: time.Millisecond, LogLevel: asynq.ErrorLevel})
		return s.Run(asynq.HandlerFunc(func(context.Context, *asynq.Task) error {
			count(handled)
			count(confirmed)
			return nil
		}))
	},
}

type asynqClient struct{ client *asynq.Client }

func openAsynq(_ context.Context, address string) (client, error) {
	return asynqClient{asynq.NewClient(asynq.RedisClientOpt{Addr: address, PoolSize: 1})}, nil
}

func (c asynqClient) submit(ctx context.Context, _ int, spec taskSpec) error {
	_, err := c.client.EnqueueContext(ctx, asynq.NewTask("nothing", []byte(spec.payload)))
	return err
}

func (c asynqClient) close() { _ = c.client.Close() }
