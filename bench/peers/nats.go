package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"
)

// natsKind configures NATS JetStream, which needs "sync_interval: always" to sync before each
// acknowledgement.
var natsKind = kind{
	name: "nats", figures: common,
	programs: []program{{name: "nats-server", install: fromModule, pack: "github.com/nats-io/nats-server/v2"}},
	done:     "NATS has confirmed the worker's acknowledgement",
	start: func(ctx context.Context, t *trial) (queue, error) {
		address, err := freeAddress()
		if err != nil {
			return nil, err
		}
		if t.version, err = t.versionOf("nats-server", "--version"); err != nil {
			return nil, err
		}
		file := filepath.Join(t.dir, "nats.conf")
		if err := os.WriteFile(file, fmt.Appendf(nil, "listen: %q\njetstream: {store_dir: %q, sync_interval: always}\n", address, t.dir), 0o600); err != nil {
			return nil, err
		}
		if err := t.start("server", t.command(t.found["nats-server"], "--config", file)); err != nil {
			return nil, err
		}
		if err := t.reachable(ctx, address); err != nil {
			return nil, err
		}
		nc, js, err := dialNATS(address)
		if err != nil {
			return nil, err
		}
		_, err = js.CreateStream(ctx, jetstream.StreamConfig{Name: "tasks", Subjects: []string{"tasks"}, Retention: jetstream.WorkQueuePolicy, Storage: jetstream.FileStorage})
		if err != nil {
			return nil, err
		}
		if err := t.startWorker(address); err != nil {
			return nil, err
		}
		return &natsClient{completionWaiter: t.tasks, nc: nc, js: js}, nil
	},
	work: func(ctx context.Context, address string, done func()) error {
		_, js, err := dialNATS(address)
		if err != nil {
			return err
		}
		consumer, err := js.CreateConsumer(ctx, "tasks", jetstream.ConsumerConfig{Durable: "worker", AckPolicy: jetstream.AckExplicitPolicy})
		if err != nil {
			return err
		}
		messages, err := consumer.Messages()
		if err != nil {
			return err
		}
		g, ctx := errgroup.WithContext(ctx)
		for range slots {
			g.Go(func() error {
				for {
					m, err := messages.Next()
					if err != nil {
						return err
					}
					if err := m.DoubleAck(ctx); err != nil {
						return err
					}
					done()
				}
			})
		}
		return g.Wait()
	},
}

func dialNATS(address string) (*nats.Conn, jetstream.JetStream, error) {
	nc, err := nats.Connect("nats://" + address)
	if err != nil {
		return nil, nil, err
	}
	js, err := jetstream.New(nc)
	return nc, js, err
}

type natsClient struct {
	*completionWaiter
	nc *nats.Conn
	js jetstream.JetStream
}

// submit pipelines the messages of a batch and then waits for all acknowledgements.
func (q *natsClient) submit(ctx context.Context, n int) error {
	defer q.submitted.Add(int64(n))
	if n == 1 {
		_, err := q.js.Publish(ctx, "tasks", nil)
		return err
	}
	published := make([]jetstream.PubAckFuture, n)
	for i := range published {
		var err error
		if published[i], err = q.js.PublishAsync("tasks", nil); err != nil {
			return err
		}
	}
	for _, p := range published {
		select {
		case <-p.Ok():
		case err := <-p.Err():
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

func (q *natsClient) close() { q.nc.Close() }
