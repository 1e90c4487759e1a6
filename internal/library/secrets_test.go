package library_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/internal/library"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/task"
)

func TestDataWithASecretFailsTheTaskOnce(t *testing.T) {
	const data, reason = "postgres_orders", "contains the value of the secret $PW"
	onBothConnections(t, func(c *apiCluster, user, worker *mw.Client) {
		var effects atomic.Int32
		effect := func(context.Context) (string, error) {
			effects.Add(1)
			return data, nil
		}
		catchStep := func(ctx context.Context, _ string) (string, error) {
			for range 2 {
				_, _ = mw.Step(ctx, "list", effect)
			}
			return "ignored", nil
		}
		mux, retries := mw.NewMux(), mw.Retry(2, mw.Backoff{First: 1})
		plain := mw.Define[string, string]("plain", mw.Secret("PW"), retries)
		plain.Handle(mux, func(ctx context.Context, text string) (string, error) {
			if text != data {
				return text, nil
			}
			return effect(ctx)
		})
		declared := mw.Define[string, string]("declared", mw.Secret("PW"), retries, mw.Durable())
		declared.Handle(mux, catchStep)
		c.expect("<nil>")(user.SetSecret(ctx, "PW", "postgres"))
		c.work(worker, mux)

		c.expect(reason)(orPanic(plain.Submit(ctx, user, data)).Wait(ctx))
		c.expect(reason)(orPanic(declared.Submit(ctx, user, "")).Wait(ctx))
		want := []string{"*** <nil>", reason}
		for result, err := range orPanic(plain.SubmitArray(ctx, user, []string{"***", data})).Results(ctx) {
			c.expect(want[0])(result, err)
			want = want[1:]
		}
		c.expect("0 3")(len(want), effects.Load())
	})
}

func TestMaskedDataIsNotDecoded(t *testing.T) {
	maskedStdout := task.Attempt{Stdout: task.Tail(`"***"`), StdoutBytes: 5}
	warning.Add(&maskedStdout, warning.New(warning.MaskedStdout, "masked"))
	withResult := maskedStdout
	withResult.Result = task.Tail(`"users"`)
	for name, tt := range map[string]struct {
		record task.Attempt
		want   string // empty for an error
	}{
		"a masked result":             {task.Attempt{Result: task.Tail(`"***"`), ResultMasked: true}, ""},
		"masked stdout as a result":   {maskedStdout, ""},
		"a result beside masked logs": {withResult, "users"},
	} {
		var got string
		if err := library.DecodeResult(library.JSONCodec{}, tt.record, &got); got != tt.want || (err == nil) != (tt.want != "") {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}
