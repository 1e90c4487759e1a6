package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// A kind describes a queue product and how to benchmark it.
type kind struct {
	name string

	// commit is the mw commit to measure, or "" for the working tree.
	commit string

	// programs lists the external programs that the start function needs.
	programs []program

	// start starts the queue's servers and worker, and connects a client.
	start func(ctx context.Context, t *trial) (queue, error)

	// work runs in the worker process until that process is killed, and calls the done function
	// after each task. The address parameter is the value that the start function passed to
	// trial.startWorker.
	work func(ctx context.Context, address string, done func()) error

	// service starts the ZooKeeper servers and returns their addresses. It is set only for mw.
	service func(t *trial) (string, error)

	// figures lists the metrics that this queue supports.
	figures []string

	// done is a description, for the report, of when a task counts as done.
	done string
}

// A queue is a client of a running queue.
type queue interface {
	// submit submits n tasks, as a batch if n > 1, and returns once they are durable. It is called
	// concurrently.
	submit(ctx context.Context, n int) error

	// finish waits until all submitted tasks are done. It is never called concurrently with submit.
	finish(ctx context.Context) error

	close()
}

// A callingQueue is a queue whose client can wait for one task.
type callingQueue interface {
	// call submits a task and waits for its result. It is called concurrently.
	call(ctx context.Context) error
}

// A replicatedQueue is a queue whose servers report the state of its replicas.
type replicatedQueue interface {
	// checkReplication returns an error unless every server has an up-to-date replica.
	checkReplication(ctx context.Context) error
}

// common lists the metrics of a queue that supports both single and batch submits.
var common = []string{"single", "sustained", "batch", "latency", "paced", "drain"}

// kinds lists the queues in the order of the table's columns.
var kinds = []kind{
	mwKind, mwToken, mwAccess, mwThree, mwThreeToken, mwApache,
	natsKind, natsThree, asynqKind, beanstalkdKind, riverKind, rabbitmqKind, rabbitmqThree,
}

func names() []string {
	var all []string
	for _, k := range kinds {
		all = append(all, k.name)
	}
	return all
}

// kindsOf parses a comma-separated list of queue names. The name of an mw variant may be followed
// by a commit, as in mw@51893a46.
func kindsOf(list string) ([]kind, error) {
	var found []kind
	for name := range strings.SplitSeq(list, ",") {
		plain, commit, earlier := strings.Cut(name, "@")
		i := slices.IndexFunc(kinds, func(k kind) bool { return k.name == plain })
		if i < 0 {
			return nil, fmt.Errorf("unknown queue %q; choose from %s", name, strings.Join(names(), ", "))
		}
		k := kinds[i]
		if earlier && (commit == "" || k.service == nil) {
			return nil, fmt.Errorf("%q: only mw can be measured at a commit, for example mw@51893a46", name)
		}
		k.name, k.commit = name, commit
		found = append(found, k)
	}
	return found, nil
}

// wanted returns the requested metrics that this queue supports.
func (k kind) wanted(cfg config) []string {
	return slices.DeleteFunc(slices.Clone(cfg.figures), func(name string) bool { return !slices.Contains(k.figures, name) })
}
