package library_test

import (
	"cmp"
	"context"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/library"
	"github.com/mwqueue/mw/worker"
)

// BenchmarkHandler measures this package's overhead per attempt: encoding and the context.
func BenchmarkHandler(b *testing.B) {
	type args struct {
		File          string
		Width, Height int
	}
	area := library.NativeHandler("area", func(ctx context.Context, a *library.Attempt) (err error) {
		var in args
		if err := library.DecodeArgs(library.JSONCodec{}, a.Payload, &in); err != nil {
			return err
		}
		a.Result, err = library.EncodeResult(library.JSONCodec{}, in.Width*in.Height, a.MaxResult)
		return cmp.Or(err, ctx.Err())
	})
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
