package mw

import (
	"context"
	"testing"
	"time"

	"github.com/mwqueue/mw/worker"
)

// BenchmarkHandler measures this package's overhead per attempt: encoding, the context and
// middleware.
func BenchmarkHandler(b *testing.B) {
	type args struct {
		File          string
		Width, Height int
	}
	mux := NewMux()
	Define[args, int]("area").Handle(mux, func(ctx context.Context, a args) (int, error) { return a.Width * a.Height, ctx.Err() })
	mux.Use(func(ctx context.Context, _ Info, next Next) error { return next(ctx) })
	handlers, err := mux.wrapped()
	if err != nil {
		b.Fatal(err)
	}
	area := nativeHandler("area", handlers["area"])
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	for _, timeout := range []time.Duration{0, time.Hour} {
		t := worker.Task{ID: "task-0000000042", Payload: []byte(`{"File":"cat.png","Width":64,"Height":48}`), Attempt: 1}
		if timeout > 0 {
			t.Deadline = time.Now().Add(timeout)
		}
		b.Run("timeout "+timeout.String(), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := area(ctx, t); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
