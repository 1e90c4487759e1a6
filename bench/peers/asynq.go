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
	name: "asynq", figures: []string{"single", "sustained", "latency", "paced"},
	programs: []program{{name: "redis-server", install: fromConda, pack: "redis-server"}},
	done:     "its handler has returned",
	start: func(ctx context.Context, t *trial) (queue, error) {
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
		if err := t.startWorker(address); err != nil {
			return nil, err
		}
		return &asynqClient{completionWaiter: t.tasks, client: asynq.NewClient(asynq.RedisClientOpt{Addr: address, PoolSize: submitters})}, nil
	},
	work: func(_ context.Context, address string, done func()) error {
		s := asynq.NewServer(asynq.RedisClientOpt{Addr: address}, asynq.Config{Concurrency: slots, TaskCheckInterval: time.Millisecond, LogLevel: asynq.ErrorLevel})
		return s.Run(asynq.HandlerFunc(func(context.Context, *asynq.Task) error {
			done()
			return nil
		}))
	},
}

type asynqClient struct {
	*completionWaiter
	client *asynq.Client
}

func (q *asynqClient) submit(ctx context.Context, _ int) error {
	_, err := q.client.EnqueueContext(ctx, asynq.NewTask("nothing", nil))
	q.submitted.Add(1)
	return err
}

func (q *asynqClient) close() { _ = q.client.Close() }
