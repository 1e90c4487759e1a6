package main

import (
	"context"
	"net"
	"time"

	"github.com/beanstalkd/go-beanstalk"
)

// beanstalkdKind configures beanstalkd, which needs -b to write a log and -f 0 to sync every write.
var beanstalkdKind = kind{
	name: "beanstalkd", figures: []string{"single", "sustained", "latency", "paced"},
	programs: []program{{name: "beanstalkd", install: fromDebian, pack: "beanstalkd"}},
	done:     "beanstalkd has deleted it",
	start: func(ctx context.Context, t *trial) (queue, error) {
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
		if err := t.startWorker(address); err != nil {
			return nil, err
		}
		q := &beanstalkdClient{completionWaiter: t.tasks, free: make(chan *beanstalk.Conn, submitters)}
		for range submitters {
			c, err := beanstalk.Dial("tcp", address)
			if err != nil {
				return nil, err
			}
			q.free <- c
		}
		return q, nil
	},
	work: func(ctx context.Context, address string, done func()) error {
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
				if err := c.Delete(id); err != nil {
					return err
				}
				done()
			}
		})
	},
}

// beanstalkdClient has one connection per submitter, because a connection handles one request at a
// time.
type beanstalkdClient struct {
	*completionWaiter
	free chan *beanstalk.Conn
}

func (q *beanstalkdClient) submit(context.Context, int) error {
	c := <-q.free
	defer func() { q.free <- c }()
	_, err := c.Put([]byte{}, 1, 0, time.Minute)
	q.submitted.Add(1)
	return err
}

func (q *beanstalkdClient) close() {
	for range submitters {
		_ = (<-q.free).Close()
	}
}
