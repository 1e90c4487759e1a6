package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// These kinds run NATS JetStream on one server, and on three servers with three replicas.
var (
	natsKind  = natsOn("nats", 1)
	natsThree = natsOn("nats-three", 3)
)

func natsOn(name string, servers int) kind {
	return kind{
		name: name, figures: common,
		programs: []program{{name: "nats-server", install: fromModule, pack: "github.com/nats-io/nats-server/v2"}},
		done:     "NATS has confirmed the worker's acknowledgement",
		work:     natsWork,
		start: func(ctx context.Context, t *trial) (queue, error) {
			addresses, err := startNATS(ctx, t, servers)
			if err != nil {
				return nil, err
			}
			address, err := createStream(ctx, addresses)
			if err != nil {
				return nil, err
			}
			nc, js, err := dialNATS(address)
			if err != nil {
				return nil, err
			}
			if err := t.startWorker(address); err != nil {
				return nil, err
			}
			return &natsClient{completionWaiter: t.tasks, nc: nc, js: js, replicas: servers}, nil
		},
	}
}

// startNATS starts n servers, and returns their client addresses by server name. JetStream needs
// "sync_interval: always" to sync before each acknowledgement.
func startNATS(ctx context.Context, t *trial, n int) (map[string]string, error) {
	var err error
	if t.version, err = t.versionOf("nats-server", "--version"); err != nil {
		return nil, err
	}
	free, err := freeAddresses(2 * n)
	if err != nil {
		return nil, err
	}
	clients, routes := free[:n], free[n:]
	addresses := make(map[string]string)
	for i, address := range clients {
		name := fmt.Sprintf("server-%d", i+1)
		text := fmt.Appendf(nil, "server_name: %q\nlisten: %q\njetstream: {store_dir: %q, sync_interval: always}\n", name, address, filepath.Join(t.dir, name))
		if n > 1 {
			text = fmt.Appendf(text, "cluster: {name: peers, listen: %q, routes: [nats://%s]}\n", routes[i], strings.Join(routes, ", nats://"))
		}
		file := filepath.Join(t.dir, name+".conf")
		if err := os.WriteFile(file, text, 0o600); err != nil {
			return nil, err
		}
		cmd := t.command(t.found["nats-server"], "--config", file)
		if err := t.startServer(ctx, name, address, cmd); err != nil {
			return nil, err
		}
		addresses[name] = address
	}
	return addresses, nil
}

// createStream creates the stream and its consumer with one replica per server. It returns the
// address of the stream's leader, which is the fastest server for clients.
func createStream(ctx context.Context, addresses map[string]string) (leader string, err error) {
	leader = addresses["server-1"]
	nc, js, err := dialNATS(leader)
	if err != nil {
		return "", err
	}
	defer nc.Close()
	err = retry(ctx, func(ctx context.Context) error { // a cluster needs time to elect its leaders
		s, err := js.CreateStream(ctx, jetstream.StreamConfig{
			Name: "tasks", Subjects: []string{"tasks"}, Retention: jetstream.WorkQueuePolicy, Storage: jetstream.FileStorage, Replicas: len(addresses),
		})
		if err != nil {
			return err
		}
		if _, err := s.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "worker", AckPolicy: jetstream.AckExplicitPolicy}); err != nil {
			return err
		}
		if len(addresses) == 1 {
			return nil
		}
		cluster := s.CachedInfo().Cluster
		if err := checkReplicas(cluster, len(addresses)); err != nil {
			return err
		}
		leader = addresses[cluster.Leader]
		return nil
	})
	return leader, err
}

// checkReplicas returns an error unless a Raft group has n members, and all of them are up to date.
func checkReplicas(c *jetstream.ClusterInfo, n int) error {
	if c == nil || c.Leader == "" {
		return errors.New("no leader")
	}
	if len(c.Replicas)+1 != n {
		return fmt.Errorf("%d replicas instead of %d", len(c.Replicas)+1, n)
	}
	for _, r := range c.Replicas {
		if !r.Current || r.Offline || r.Lag > 0 {
			return fmt.Errorf("the replica on %s is not up to date", r.Name)
		}
	}
	return nil
}

func natsWork(ctx context.Context, address string, done func()) error {
	_, js, err := dialNATS(address)
	if err != nil {
		return err
	}
	consumer, err := js.Consumer(ctx, "tasks", "worker")
	if err != nil {
		return err
	}
	messages, err := consumer.Messages()
	if err != nil {
		return err
	}
	return concurrently(ctx, slots, func(ctx context.Context) error {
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
	nc       *nats.Conn
	js       jetstream.JetStream
	replicas int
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

// checkReplication checks the replicas of the stream and of its consumer.
func (q *natsClient) checkReplication(ctx context.Context) error {
	if q.replicas == 1 {
		return nil
	}
	s, err := q.js.Stream(ctx, "tasks")
	if err != nil {
		return err
	}
	c, err := s.Consumer(ctx, "worker")
	if err != nil {
		return err
	}
	return errors.Join(checkReplicas(s.CachedInfo().Cluster, q.replicas), checkReplicas(c.CachedInfo().Cluster, q.replicas))
}

func (q *natsClient) close() { q.nc.Close() }
