package mw

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"reflect"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/api/runner"
	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

// maxRemoteResult is the size limit of a remote worker's result. Without a blob store, the master has a lower limit.
const maxRemoteResult = 64 << 20

// remoteSettings lists the fields of [worker.Config] that are valid for a remote worker.
var remoteSettings = []string{"Name", "Slots", "Queues", "Labels", "Offers", "Version", "Dir", "Coordinator", "Handlers", "Leave", "Log"}

// runRemote runs the worker over the HTTP API.
func (w *Worker) runRemote(ctx context.Context, cfg worker.Config, handlers map[string]handler) error {
	for field, value := range reflect.ValueOf(cfg).Fields() {
		if !value.IsZero() && !slices.Contains(remoteSettings, field.Name) {
			return fmt.Errorf("mw: Worker.%s requires a client that connects directly to the servers", field.Name)
		}
	}
	connection := w.cfg.Client.api.Reopen()
	defer connection.Close()
	host, _ := os.Hostname()
	remote := runner.Worker{
		Client: connection,
		Log:    cfg.Log,
		Registration: api.WorkerRequest{
			Name: cmp.Or(cfg.Name, host, "worker"), Slots: cmp.Or(cfg.Slots, runtime.GOMAXPROCS(0)),
			Handlers: slices.Sorted(maps.Keys(handlers)), Queues: cfg.Queues, Labels: cfg.Labels, Offers: cfg.Offers,
			TTL: api.Duration(cfg.Coordinator.SessionTimeout), Host: host, PID: os.Getpid(), Version: cfg.Version,
		},
		Handle: func(ctx context.Context, j *runner.Job) api.JobReport {
			a := newRemoteAttempt(ctx, j)
			ctx = parent.WithCredential(ctx, parent.Credential{Token: j.Token, Cluster: w.cfg.Client.cluster})
			warnIfInputMasked(ctx, j)
			if err := handlers[j.Handler](context.WithValue(ctx, attemptKey{}, a), a); err != nil {
				return failureReport(err)
			}
			return api.JobReport{Outcome: "done", Result: a.result}
		},
	}
	return w.runGracefully(ctx, remote.Run)
}

func newRemoteAttempt(ctx context.Context, j *runner.Job) *attempt {
	info := Info{
		ID: string(j.Task), Kind: j.Handler, Attempt: j.Attempt, Key: cmp.Or(j.Key, j.IdempotencyKey),
		IdempotencyKey: j.IdempotencyKey, Fence: j.Fence, Worker: j.Instance, ScheduledAt: j.ScheduledAt,
	}
	info.Deadline, _ = ctx.Deadline()
	if j.Index != nil {
		if info.ID += "." + strconv.Itoa(*j.Index); j.Key != "" {
			info.Key += "/" + strconv.Itoa(*j.Index)
		}
	}
	if e := j.Ended; e != nil {
		info.EndedID, info.EndedName, info.EndedState = j.Env["MW_ENDED_ID"], j.Env["MW_ENDED_NAME"], State(j.Env["MW_ENDED_STATE"])
		info.EndedOutput = string(e.Stderr)
		if item := j.Env["MW_ENDED_ITEM"]; item != "" {
			info.EndedOutput += fmt.Sprintf("mw: item %s: %s\n", item, j.Env["MW_ENDED_ERROR"])
		}
		info.EndedOutput += fmt.Sprintf("mw: task %s: %s\n", task.ID(info.EndedID).Short(), cmp.Or(e.Error, string(info.EndedState)))
	}
	return &attempt{info: info, payload: j.Payload, secrets: j.Secrets, labels: j.Labels, maxResult: maxRemoteResult, job: j}
}

// warnIfInputMasked warns about each dependency whose result was changed by masking.
func warnIfInputMasked(ctx context.Context, j *runner.Job) {
	for _, d := range j.After {
		if d.ResultMasked {
			parent.WarnIn(ctx, "masked input", attempts.MaskedInputWarning(d.Task))
		}
	}
}

// failureReport describes a handler's error. The methods of that error may panic.
func failureReport(err error) (r api.JobReport) {
	defer func() {
		if v := recover(); v != nil {
			r.Error, r.Stderr = fmt.Sprintf("the handler returned an error of type %T whose methods panic: %v", err, v), debug.Stack()
		}
	}()
	r.Outcome = "failed"
	r.Error = err.Error()
	if p, ok := errors.AsType[*PanicError](err); ok {
		r.Stderr = p.Stack
	}
	override := retryPolicyOf(err)
	r.Permanent, r.RetryAfter = override.permanent, api.Duration(override.delay)
	if override.snoozed {
		r.Outcome = "snoozed"
	}
	return r
}

// remoteStep is like readStep, for a remote worker.
func remoteStep(j *runner.Job, step string) (results [][]byte, isArray bool, err error) {
	for _, d := range slices.Backward(j.After) { // The steps of the same workflow come last.
		if d.Name != step {
			continue
		}
		if !d.Array {
			return [][]byte{d.Result}, false, nil
		}
		gaps := d.WithoutResult
		for _, e := range d.Elements {
			for ; gaps > 0 && workflow.FirstElement+len(results) < e.Index; gaps-- {
				results = append(results, nil)
			}
			results = append(results, e.Result)
		}
		return append(results, make([][]byte, max(gaps, 0))...), true, nil
	}
	return nil, false, errNoDependency
}
