package abilities

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"runtime/debug"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/mwotel"
	"github.com/mwqueue/mw/mwtest"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	_ "modernc.org/sqlite"
)

// An application is the environment of one Go scenario.
type application struct {
	t         *testing.T
	client    *mw.Client
	outageURL string
}

func startGo(t *testing.T, c *cluster) map[string]scenario {
	startGoWorker(t, c)
	scenarios := make(map[string]scenario)
	for ability, observe := range goScenarios {
		scenarios[ability] = func(t *testing.T) string {
			defer func() {
				if err := recover(); err != nil {
					t.Fatalf("%v\n%s", err, debug.Stack())
				}
			}()
			observation := observe(timeLimit(t), application{t, c.userClient(t), c.proxy.outageURL})
			return string(must(json.Marshal(observation)))
		}
	}
	return scenarios
}

var goScenarios = map[string]func(context.Context, application) any{
	"Typed tasks and results": func(ctx context.Context, app application) any {
		return call(ctx, app.client, double, 21)
	},

	"Batches": func(ctx context.Context, app application) any {
		var results []int
		for _, task := range must(double.SubmitMany(ctx, app.client, []int{1, 2, 3})) {
			results = append(results, must(task.Wait(ctx)))
		}
		return results
	},

	"Job arrays": func(ctx context.Context, app application) any {
		var results []int
		for result, err := range must(double.SubmitArray(ctx, app.client, []int{1, 2, 3})).Results(ctx) {
			results = append(results, must(result, err))
		}
		return results
	},

	"Workflows": func(ctx context.Context, app application) any {
		flow := mw.NewWorkflow("sum")
		double.StepEach(flow, "double", []int{1, 2, 3})
		total.Step(flow, "total", mw.None{}, mw.After("double"))
		run := must(flow.Submit(ctx, app.client))
		last := must(total.Task(app.client, must(run.StepID(ctx, "total"))))
		return must(last.Wait(ctx))
	},

	"Results of dependencies": func(ctx context.Context, app application) any {
		flow := mw.NewWorkflow("read")
		double.Step(flow, "double", 21)
		giveUp.Step(flow, "failed", mw.None{})
		readAfter.Step(flow, "read", mw.None{}, mw.AfterAny("double", "failed"))
		run := must(flow.Submit(ctx, app.client))
		last := must(readAfter.Task(app.client, must(run.StepID(ctx, "read"))))
		return must(last.Wait(ctx))
	},

	"Recurring tasks": func(ctx context.Context, app application) any {
		task := must(order.Submit(ctx, app.client, mw.None{}))
		check(approve.Schedule(ctx, app.client, "approver", mw.Cron("@every 1s", time.UTC), task.ID()))
		result := must(task.Wait(ctx))
		check(app.client.DeleteSchedule(ctx, "approver"))
		return result
	},

	"Transactional enqueue": func(ctx context.Context, app application) any {
		db := must(sql.Open("sqlite", filepath.Join(app.t.TempDir(), "db")+"?_pragma=busy_timeout(60000)"))
		app.t.Cleanup(func() { db.Close() })
		outbox := must(mw.OpenOutbox(ctx, db, mw.OutboxConfig{}))
		enqueue := func(end func(*sql.Tx) error) *mw.Task[int, int] {
			tx := must(db.BeginTx(ctx, nil))
			key := must(double.EnqueueTx(ctx, outbox, tx, 21))
			check(end(tx))
			return must(double.Task(app.client, "key="+key))
		}
		rolledBack := enqueue((*sql.Tx).Rollback)
		committed := enqueue((*sql.Tx).Commit)
		background(app.t, func(ctx context.Context) error {
			outbox.Relay(ctx, app.client)
			return nil
		})
		await(app.t, "the relay", func() bool { return exists(ctx, committed) })
		return object{"committed": must(committed.Wait(ctx)), "rolledBackExists": exists(ctx, rolledBack)}
	},

	"Idempotency keys": func(ctx context.Context, app application) any {
		first := must(double.Submit(ctx, app.client, 1, mw.Key("once")))
		second := must(double.Submit(ctx, app.client, 1, mw.Key("once")))
		_, err := double.Submit(ctx, app.client, 2, mw.Key("once"))
		return object{"otherArgumentsRejected": errors.Is(err, mw.ErrKeyUsed), "sameTask": first.ID() == second.ID()}
	},

	"Find a task by its key": func(ctx context.Context, app application) any {
		submitted := must(order.Submit(ctx, app.client, mw.None{}, mw.Key("order/17")))
		found := must(order.Task(app.client, "key=order/17"))
		published := awaitState(ctx, app.t, found)
		check(app.client.Send(ctx, "key=order/17", "approval", "ada", ""))

		other := must(double.Submit(ctx, app.client, 1, mw.Key("other"), mw.In(time.Hour)))
		check(must(double.Task(app.client, "key=other")).Cancel(ctx))
		return object{
			"other":     must(other.Status(ctx)).State,
			"published": published,
			"result":    must(found.Wait(ctx)),
			"sameID":    must(found.Status(ctx)).ID == submitted.ID(),
		}
	},

	"List tasks by label and time": func(ctx context.Context, app application) any {
		must(listed.Submit(ctx, app.client, 5, mw.In(time.Hour), mw.Label("tenant", "acme")))
		must(listed.Submit(ctx, app.client, 6, mw.In(time.Hour), mw.Label("tenant", "other")))
		count := func(filter mw.Filter) (n int) {
			filter.Labels = map[string]string{"tenant": "acme"}
			for _, err := range listed.TasksMatching(ctx, app.client, filter) {
				check(err)
				n++
			}
			return n
		}
		hourAgo := time.Now().Add(-time.Hour)
		return map[string]int{"earlier": count(mw.Filter{Until: hourAgo}), "recent": count(mw.Filter{Since: hourAgo})}
	},

	"List tasks": func(ctx context.Context, app application) any {
		call(ctx, app.client, listed, 1)
		call(ctx, app.client, listed, 2)
		call(ctx, app.client, double, 3)
		must(listed.Submit(ctx, app.client, 4, mw.In(time.Hour)))
		var results []int
		for task, err := range listed.Tasks(ctx, app.client, mw.Done) {
			check(err)
			results = append(results, must(task.Wait(ctx)))
		}
		slices.Sort(results)
		return results
	},

	"Edit a waiting task": func(ctx context.Context, app application) any {
		task := must(double.Submit(ctx, app.client, 21, mw.In(time.Hour)))
		check(task.Edit(ctx, mw.At(time.Now())))
		return must(task.Wait(ctx))
	},

	"Progress and cancellation": func(ctx context.Context, app application) any {
		task := must(block.Submit(ctx, app.client, mw.None{}))
		var running mw.Status
		await(app.t, "progress", func() bool {
			running = must(task.Status(ctx))
			return running.Part > 0
		})
		check(task.Cancel(ctx))
		return []any{running.Part, running.Text, must(task.Status(ctx)).State}
	},

	"Cancel unless running": func(ctx context.Context, app application) any {
		running := must(block.Submit(ctx, app.client, mw.None{}))
		delayed := must(block.Submit(ctx, app.client, mw.None{}, mw.In(time.Hour)))
		await(app.t, "progress", func() bool { return must(running.Status(ctx)).Part > 0 })
		cancelled := []bool{!errors.Is(running.CancelUnlessRunning(ctx), mw.ErrRunning), delayed.CancelUnlessRunning(ctx) == nil}
		check(running.Cancel(ctx))
		return cancelled
	},

	"Cancel a task with its descendants": func(ctx context.Context, app application) any {
		must(block.Submit(ctx, app.client, mw.None{}, mw.In(time.Hour)))
		task := must(supervise.Submit(ctx, app.client, mw.None{}))
		var children []*mw.Task[mw.None, mw.None]
		await(app.t, "the child", func() bool {
			for child, err := range block.ChildrenOf(ctx, app.client, task.ID()) {
				children = append(children, must(child, err))
			}
			return len(children) > 0
		})
		check(task.CancelTree(ctx))
		return object{"child": must(children[0].Status(ctx)).State, "children": len(children), "parent": must(task.Status(ctx)).State}
	},

	"Retries": func(ctx context.Context, app application) any {
		task := must(giveUp.Submit(ctx, app.client, mw.None{}))
		task.Wait(ctx)
		status := must(task.Status(ctx))
		return object{"attempts": status.Attempts, "state": status.State}
	},

	"Continue a failed task": func(ctx context.Context, app application) any {
		tasks := must(failOnce.SubmitMany(ctx, app.client, []mw.None{{}, {}}))
		tasks[0].Wait(ctx)
		tasks[1].Wait(ctx)
		retried, resumed := must(tasks[0].Retry(ctx)), must(tasks[1].Resume(ctx))
		return []string{must(retried.Wait(ctx)), must(resumed.Wait(ctx))}
	},

	"Start a task over": func(ctx context.Context, app application) any {
		task := must(failOnce.Submit(ctx, app.client, mw.None{}))
		task.Wait(ctx)
		again := must(task.Retry(ctx, mw.FromStart()))
		again.Wait(ctx)
		return must(again.Status(ctx)).State
	},

	"Automatic child reuse": func(ctx context.Context, app application) any {
		return call(ctx, app.client, parent, mw.None{})
	},

	"Durable functions": func(ctx context.Context, app application) any {
		return call(ctx, app.client, nap, mw.None{})
	},

	"Batches in durable functions": func(ctx context.Context, app application) any {
		return call(ctx, app.client, fanOut, []int{1, 2, 3})
	},

	"Named child calls": func(ctx context.Context, app application) any {
		return call(ctx, app.client, namedChild, mw.None{})
	},

	"Messages": func(ctx context.Context, app application) any {
		task := must(order.Submit(ctx, app.client, mw.None{}))
		check(app.client.Send(ctx, task.ID(), "approval", "ada", ""))
		return must(task.Wait(ctx))
	},

	"Published state": func(ctx context.Context, app application) any {
		task := must(order.Submit(ctx, app.client, mw.None{}))
		before := awaitState(ctx, app.t, task)
		check(app.client.Send(ctx, task.ID(), "approval", "ada", ""))
		must(task.Wait(ctx))
		return []string{before, awaitState(ctx, app.t, task)}
	},

	"Streams": func(ctx context.Context, app application) any {
		task := must(narrate.Submit(ctx, app.client, mw.None{}))
		all, gap := readStream(ctx, task, "")
		rest, _ := readStream(ctx, task, gap)
		return slices.Concat(all, []string{"after the gap"}, rest)
	},

	"Handler name in a job": func(ctx context.Context, app application) any {
		return call(ctx, app.client, ownName, mw.None{})
	},

	"Submit hooks": func(ctx context.Context, app application) any {
		app.client.BeforeSubmit(func(_ context.Context, pending mw.PendingSubmit) error {
			pending.Labels["note"] = "submitting " + pending.Handler
			return nil
		})
		return call(ctx, app.client, readNote, mw.None{})
	},

	"Middleware": func(ctx context.Context, app application) any {
		return call(ctx, app.client, readTenant, mw.None{}, mw.Label("tenant", "acme"))
	},

	"OpenTelemetry": func(ctx context.Context, app application) any {
		app.client.BeforeSubmit(mwotel.Inject)
		tracer := sdktrace.NewTracerProvider().Tracer("shop")
		request := func() (sameTrace bool, uniqueID string) {
			ctx, span := tracer.Start(ctx, "request")
			defer span.End()
			unique := must(double.Submit(ctx, app.client, 1, mw.Unique("traced"), mw.In(time.Hour)))
			return call(ctx, app.client, traceID, mw.None{}) == span.SpanContext().TraceID().String(), unique.ID()
		}
		_, first := request()
		sameTrace, second := request()
		return object{"sameTrace": sameTrace, "sameUniqueTask": first == second}
	},

	"Workers that survive a proxy outage": func(ctx context.Context, app application) any {
		call(ctx, app.client, double, 1) // The worker has registered.
		outage := must(http.NewRequestWithContext(ctx, http.MethodGet, app.outageURL, nil))
		must(http.DefaultClient.Do(outage)).Body.Close()
		return call(ctx, app.client, double, 21)
	},

	"Unit tests without a server": func(_ context.Context, app application) (result any) {
		synctest.Test(app.t, func(t *testing.T) {
			mux := mw.NewMux()
			double.Handle(mux, runDouble)
			result = call(t.Context(), mwtest.New(t, mux).Client(), double, 21, mw.In(5*time.Minute))
		})
		return result
	},
}

// call submits a task, and returns its result.
func call[A, R any](ctx context.Context, client *mw.Client, kind *mw.Kind[A, R], args A, options ...mw.Option) R {
	task := must(kind.Submit(ctx, client, args, options...))
	return must(task.Wait(ctx))
}

func exists(ctx context.Context, task *mw.Task[int, int]) bool {
	_, err := task.Status(ctx)
	if errors.Is(err, mw.ErrNoTask) {
		return false
	}
	check(err)
	return true
}

// readStream describes the items after a cursor, and returns the cursor of the last gap.
func readStream(ctx context.Context, task *mw.Task[mw.None, mw.None], after string) (lines []string, gap string) {
	for item, err := range task.Stream(ctx, after) {
		check(err)
		if item.Gap {
			lines, gap = append(lines, "gap"), item.Cursor
			continue
		}
		var step, value string
		if item.Step != "" {
			step = fmt.Sprintf(" %s/%d", item.Step, item.Try)
		}
		check(json.Unmarshal(item.Value, &value))
		lines = append(lines, fmt.Sprintf("%d%s: %s", item.Attempt, step, value))
	}
	return lines, gap
}

func awaitState(ctx context.Context, t *testing.T, task *mw.Task[mw.None, string]) (state string) {
	await(t, "a published state", func() bool { return must(task.PublishedState(ctx, &state)) })
	return state
}
