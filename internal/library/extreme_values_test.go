package library_test

import (
	"context"
	"errors"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw"
)

const forever = time.Duration(math.MaxInt64)

// An extreme option value either has its literal meaning or is rejected by Submit.
func TestExtremeOptionValues(t *testing.T) {
	failure := errors.New("failure")
	retry := func(b mw.Backoff) []mw.Option { return []mw.Option{mw.Retry(2, b)} }
	tests := []struct {
		name    string
		options []mw.Option
		returns error
		refusal string // part of the error from Submit
		runs    int32  // within one minute
		want    mw.State
	}{
		{name: "longest timeout", options: []mw.Option{mw.Timeout(forever)}, runs: 1, want: mw.Done},
		{name: "longest expiry", options: []mw.Option{mw.Expire(forever)}, runs: 1, want: mw.Done},
		{name: "longest delay", options: []mw.Option{mw.In(forever)}, want: mw.Waiting},
		{name: "longest delay and expiry", options: []mw.Option{mw.In(forever), mw.Expire(forever)}, want: mw.Waiting},
		{name: "shortest delay", options: []mw.Option{mw.In(1)}, runs: 1, want: mw.Done},
		{name: "last year", options: []mw.Option{mw.At(time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)), mw.Expire(forever)}, want: mw.Waiting},
		{name: "first year", options: []mw.Option{mw.At(time.Date(0, 1, 1, 0, 0, 0, 0, time.UTC)), mw.Expire(time.Hour)}, runs: 1, want: mw.Done},
		{name: "longest backoff", options: retry(mw.Backoff{First: forever}), returns: failure, runs: 1, want: mw.Waiting},
		{name: "no maximum backoff", options: retry(mw.Backoff{Max: forever}), returns: failure, runs: 3, want: mw.Failed},
		{name: "shortest backoff", options: retry(mw.Backoff{First: 1, Max: 1}), returns: failure, runs: 3, want: mw.Failed},
		{name: "longest RetryAfter", options: retry(mw.Backoff{}), returns: mw.RetryAfter(forever, failure), runs: 1, want: mw.Waiting},
		{name: "negative RetryAfter", options: retry(mw.Backoff{}), returns: mw.RetryAfter(math.MinInt64, failure), runs: 3, want: mw.Failed},
		{name: "longest snooze", returns: mw.Snooze(forever), runs: 1, want: mw.Waiting},
		{name: "longest key", options: []mw.Option{mw.Key(strings.Repeat("k/", 4096))}, runs: 1, want: mw.Done},

		{name: "negative timeout", options: []mw.Option{mw.Timeout(math.MinInt64)}, refusal: "timeout is negative"},
		{name: "negative expiry", options: []mw.Option{mw.Expire(-1)}, refusal: "expire is negative"},
		{name: "negative delay", options: []mw.Option{mw.In(-1)}, refusal: "delay is negative"},
		{name: "negative backoff", options: retry(mw.Backoff{First: -1}), refusal: "backoff is negative"},
		{name: "year 10000", options: []mw.Option{mw.At(time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC))}, refusal: "from 0 to 9999"},
		{name: "impossible zone", options: []mw.Option{mw.At(time.Date(2030, 1, 1, 0, 0, 0, 0, time.FixedZone("", 100*3600)))}, refusal: "UTC offset"},
		{name: "most retries", options: []mw.Option{mw.Retry(math.MaxInt, mw.Backoff{})}, refusal: "from 0 to 1000"},
		{name: "lowest priority", options: []mw.Option{mw.Priority(math.MinInt)}, refusal: "from -100 to 100"},
		{name: "long queue name", options: []mw.Option{mw.Queue(strings.Repeat("q", 10_000))}, refusal: "queue"},
		{name: "long key", options: []mw.Option{mw.Key(strings.Repeat("k", 400_000))}, refusal: "key has 400000 bytes, but at most 8192"},
		{name: "binary key", options: []mw.Option{mw.Key("\xff")}, refusal: "not UTF-8"},
		{name: "nil function", options: []mw.Option{mw.Spec(nil)}, refusal: "needs a function"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			inBubble(t, func(b bubble) {
				task, err := count.Submit(b.ctx, b.client, 1, tt.options...)
				if tt.refusal != "" || err != nil {
					if err == nil || tt.refusal == "" || !strings.Contains(err.Error(), tt.refusal) {
						b.Errorf("Submit: %.200v, want %q", err, tt.refusal)
					}
					return
				}
				var runs atomic.Int32
				b.runWorker(b.ctx, mw.WorkerConfig{Mux: countMux(func(ctx context.Context, _ int) (int, error) {
					if runs.Add(1) > 5 {
						return 0, mw.Permanent(errors.New("too many runs"))
					}
					return 0, errors.Join(ctx.Err(), tt.returns)
				})})
				time.Sleep(time.Minute)
				if s, err := task.Status(b.ctx); err != nil || s.State != tt.want || runs.Load() != tt.runs {
					b.Errorf("%+v, %v after %d runs; want %s after %d runs", s, err, runs.Load(), tt.want, tt.runs)
				}
			})
		})
	}
}

func TestExtremeWorkerConfig(t *testing.T) {
	mux := countMux(func(_ context.Context, n int) (int, error) { return n, nil })
	inBubble(t, func(b bubble) {
		slots := math.MaxInt
		if b.hasTokens() {
			slots = 10_000 // The master rejects a remote worker with more slots.
		}
		b.runWorker(b.ctx, mw.WorkerConfig{Mux: mux, Slots: slots, Grace: forever})
		ctx, cancel := context.WithTimeout(b.ctx, time.Minute)
		defer cancel()
		for range 3 {
			if _, err := b.submit().Wait(ctx); err != nil {
				b.Fatal(err)
			}
		}
		array, err := count.SubmitArray(ctx, b.client, make([]int, 20), mw.Timeout(forever), mw.Expire(forever))
		if err != nil {
			b.Fatal(err)
		}
		for _, err := range array.Results(ctx) {
			if err != nil {
				b.Error(err)
			}
		}
	})
}
