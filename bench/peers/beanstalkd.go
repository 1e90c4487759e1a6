package main

import (
	"context"
	"net"
	"time"

	"github.com/beanstalkd/go-beanstalk"
)

// beanstalkdKind configures beanstalkd, which needs -b to write a log and -f 0 to sync every write.
var beanstalkdKind = kind{
	name: "beanstalkd", figures: basic,
	programs: []program{{name: "beanstalkd", install: fromDebian, pack: "beanstalkd"}},
	done:     "beanstalkd has deleted it",
	start: func(ctx context.Context, t *trial) (*queue, error) {
		address, err := freeAddress()
		if err != nil {
			return nil, err
		}
		if t.version, err = t.versionOf("beanstalkd", "-v"); err != nil {
			return nil, err
		}
		host, port, _ := net.SplitHostPort(address)
		cmd := t.command(t.found["beanstalkd"], "-l", host, "-p", port, "-b", t.dir, "-f", "0")
		if err := t.startServer(ctx, "server", address, cmd); err != nil {
			return nil, err
		}
		completions, err := t.startWorkers(address)
		return &queue{nodes: []string{address}, dial: openBeanstalkd, completions: completions}, err
	},
	work: func(ctx context.Context, address string, count func(stage)) error {
		return concurrently(ctx, slots, func(context.Context) error {
			c, err := beanstalk.Dial("tcp", address)
			if err != nil {
				return err
			}
			for {
				id, _, err := c.Reserve(time.Hour)
				if err != nil {
					return err
				}
				count(handled)
				if err := c.Delete(id); err != nil {
					return err
				}
				count(confirmed)
			}
		})
	},
}

type beanstalkdClient struct{ conn *beanstalk.Conn }

func openBeanstalkd(_ context.Context, address string) (client, error) {
	conn, err := beanstalk.Dial("tcp", address)
	return beanstalkdClient{conn}, err
}

func (c beanstalkdClient) submit(_ context.Context, _ int, spec taskSpec) error {
	_, err := c.conn.Put([]byte(spec.payload), 1, 0, time.Minute)
	return err
}

func (c beanstalkdClient) close() { _ = c.conn.Close() }
