package main

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sync/errgroup"
)

// rabbitmqKind configures RabbitMQ with a quorum queue, which syncs a message before it confirms
// the publish.
var rabbitmqKind = kind{
	name: "rabbitmq", figures: common,
	programs: []program{
		{name: "epmd", places: []string{"/usr/lib/erlang/bin"}, install: fromConda, pack: "rabbitmq-server"},
		{name: "rabbitmq-server", places: []string{"/usr/lib/rabbitmq/bin"}, install: fromConda, pack: "rabbitmq-server"},
	},
	done: "its worker has sent the acknowledgement, which RabbitMQ does not confirm",
	start: func(ctx context.Context, t *trial) (queue, error) {
		address, err := startRabbitMQ(ctx, t)
		if err != nil {
			return nil, err
		}
		nc, err := dialRabbitMQ(ctx, address)
		if err != nil {
			return nil, err
		}
		t.version, _ = nc.Properties["version"].(string)
		q := &rabbitmqClient{completionWaiter: t.tasks, nc: nc, free: make(chan *amqp.Channel, submitters)}
		for range submitters {
			c, err := nc.Channel()
			if err != nil {
				return nil, err
			}
			if err := c.Confirm(false); err != nil {
				return nil, err
			}
			q.free <- c
		}
		c := <-q.free
		if _, err := c.QueueDeclare("tasks", true, false, false, false, amqp.Table{amqp.QueueTypeArg: amqp.QueueTypeQuorum}); err != nil {
			return nil, err
		}
		q.free <- c
		if err := t.startWorker(address); err != nil {
			return nil, err
		}
		q.completionWaiter = t.tasks
		return q, nil
	},
	work: func(ctx context.Context, address string, done func()) error {
		nc, err := dialRabbitMQ(ctx, address)
		if err != nil {
			return err
		}
		var g errgroup.Group
		for range slots {
			g.Go(func() error {
				c, err := nc.Channel()
				if err != nil {
					return err
				}
				if err := c.Qos(10, 0, false); err != nil {
					return err
				}
				messages, err := c.Consume("tasks", "", false, false, false, false, nil)
				if err != nil {
					return err
				}
				for m := range messages {
					if err := m.Ack(false); err != nil {
						return err
					}
					done()
				}
				return nil
			})
		}
		return g.Wait()
	},
}

// startRabbitMQ starts a RabbitMQ node and its own epmd. Otherwise the node would start an epmd
// daemon that outlives the benchmark.
func startRabbitMQ(ctx context.Context, t *trial) (address string, err error) {
	var ports [3]string
	for i := range ports {
		if address, err = freeAddress(); err != nil {
			return "", err
		}
		_, ports[i], _ = net.SplitHostPort(address)
	}
	names := t.command(t.found["epmd"], "-port", ports[0], "-address", "127.0.0.1")
	if err := t.start("epmd", names); err != nil {
		return "", err
	}
	if err := t.reachable(ctx, "127.0.0.1:"+ports[0]); err != nil {
		return "", err
	}
	node := t.command(t.found["rabbitmq-server"])
	node.Env = append(node.Env, "ERL_EPMD_PORT="+ports[0], "ERL_EPMD_ADDRESS=127.0.0.1",
		"PATH="+filepath.Dir(t.found["epmd"])+":/usr/bin:/bin",
		"RABBITMQ_NODENAME=peers@localhost", "RABBITMQ_NODE_IP_ADDRESS=127.0.0.1", "RABBITMQ_NODE_PORT="+ports[2], "RABBITMQ_DIST_PORT="+ports[1],
		"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-kernel inet_dist_use_interface {127,0,0,1}",
		"RABBITMQ_MNESIA_BASE="+t.dir, "RABBITMQ_LOG_BASE="+t.dir, "RABBITMQ_ENABLED_PLUGINS_FILE="+filepath.Join(t.dir, "plugins"),
		"RABBITMQ_PID_FILE="+filepath.Join(t.dir, "pid"), "RABBITMQ_CONFIG_FILE="+filepath.Join(t.dir, "rabbitmq"))
	return address, t.start("server", node)
}

// dialRabbitMQ retries until the node accepts a connection.
func dialRabbitMQ(ctx context.Context, address string) (*amqp.Connection, error) {
	for {
		nc, err := amqp.Dial(fmt.Sprintf("amqp://guest:guest@%s/", address))
		if err == nil {
			return nc, nil
		}
		if sleep(ctx, 100*time.Millisecond) != nil {
			return nil, err
		}
	}
}

type rabbitmqClient struct {
	*completionWaiter
	nc   *amqp.Connection
	free chan *amqp.Channel // one channel per submitter
}

// submit pipelines the messages of a batch and then waits for all confirmations.
func (q *rabbitmqClient) submit(ctx context.Context, n int) error {
	c := <-q.free
	defer func() { q.free <- c }()
	defer q.submitted.Add(int64(n))
	confirmed := make([]*amqp.DeferredConfirmation, n)
	for i := range confirmed {
		var err error
		confirmed[i], err = c.PublishWithDeferredConfirmWithContext(ctx, "", "tasks", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent})
		if err != nil {
			return err
		}
	}
	for _, d := range confirmed {
		if ok, err := d.WaitContext(ctx); err != nil {
			return err
		} else if !ok {
			return fmt.Errorf("RabbitMQ rejected a message")
		}
	}
	return nil
}

func (q *rabbitmqClient) close() { _ = q.nc.Close() }
