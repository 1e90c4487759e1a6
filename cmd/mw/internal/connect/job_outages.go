package connect

import (
	"context"
	"errors"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/launch/step"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// A job with a disconnection tolerance must not notice an outage, so the commands that it runs wait for as long as
// the job survives: first for their own connection, and then for the return of the worker that they address.

// reconnectPoll is the interval at which a request to a disconnected worker is repeated.
const reconnectPoll = time.Second

// outageLimit returns the longest outage that the enclosing job survives, or 0 if there is no such job. The
// tolerance starts only when the worker has given up its session.
func outageLimit() time.Duration {
	tolerance, err := time.ParseDuration(os.Getenv(step.ToleranceVariable))
	if err != nil || tolerance <= 0 {
		return 0
	}
	return max(tolerance, tolerance+coordinator.LongTimeout) // The sum can overflow.
}

// startConnecting returns the time limit for the first connection, whose default outside a job is the usual
// parameter. The caller must call done when the attempt has ended.
func startConnecting(c *cli.Context, usual time.Duration) (timeout time.Duration, done func(), err error) {
	limit := outageLimit()
	namesCluster := cmdline.GlobalContext(c, "servers") != nil || cmdline.GlobalContext(c, "url") != nil
	isDaemon := RequiredRole[c.Command.Name] != 0
	if limit <= usual || namesCluster || isDaemon || cmdline.Global(c, "connect-timeout") != "" {
		timeout, err = cmdline.GlobalDuration(c, "connect-timeout", usual)
		return timeout, func() {}, err
	}
	note := time.AfterFunc(usual, func() {
		if !console.IsOutputMerged() {
			console.Notef("the cluster is unreachable; waiting up to %s, because this job tolerates outages", cmdline.DurationArg(limit))
		}
	})
	return limit, func() { note.Stop() }, nil
}

// Signal is like q.Signal, but inside a job it waits for a disconnected worker; see [AskWorker].
func Signal(ctx context.Context, q ops.Queue, id task.ID, r ops.SignalRequest) (reached int, err error) {
	err = AskWorker(ctx, q, id, namesOneElement(r.Elements), func() (err error) {
		reached, err = q.Signal(ctx, id, r)
		return err
	})
	return reached, err
}

func namesOneElement(elements []string) bool {
	if len(elements) != 1 {
		return false
	}
	first, last, isRange := strings.Cut(elements[0], "-")
	_, err := strconv.Atoi(first)
	return err == nil && (!isRange || first == last)
}

// AskWorker makes a request that the task's worker must answer. Inside a job with a tolerance, it repeats a request
// that was refused while the task is disconnected, because a command can reconnect before its own worker does.
// A request for several elements of an array is not repeated, because other workers may have applied it.
func AskWorker(ctx context.Context, q ops.Queue, id task.ID, isForOneElement bool, request func() error) error {
	deadline := time.Now().Add(outageLimit())
	for mayRepeat := true; ; {
		err := request()
		if !errors.Is(err, records.ErrSignalRefused) || !mayRepeat || !time.Now().Before(deadline) {
			return err
		}
		t, describeErr := q.Describe(ctx, id, ops.Lookups{})
		if describeErr != nil || t.Spec.Array != nil && !isForOneElement {
			return err
		}
		mayRepeat = t.Disconnected // Otherwise the worker may have just returned, so one more request follows.
		if mayRepeat && async.Sleep(ctx, reconnectPoll) != nil {
			return err
		}
	}
}
