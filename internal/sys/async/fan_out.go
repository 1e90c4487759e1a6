package async

import (
	"cmp"
	"context"

	"golang.org/x/sync/errgroup"
)

// Map calls f for each item, at most limit calls at a time, and returns the results in the order of the items.
// The first error cancels the context of the other calls, and Map returns it when they have finished. If ctx is
// done before all calls have started, Map fails too.
func Map[T, R any](ctx context.Context, limit int, items []T, f func(context.Context, T) (R, error)) ([]R, error) {
	results := make([]R, len(items))
	g, running := errgroup.WithContext(ctx)
	g.SetLimit(limit)
	for i := range items {
		if running.Err() != nil {
			return results, cmp.Or(g.Wait(), context.Cause(ctx))
		}
		g.Go(func() (err error) {
			results[i], err = f(running, items[i])
			return err
		})
	}
	return results, g.Wait()
}

// Each is like [Map] for a function without a result.
func Each[T any](ctx context.Context, limit int, items []T, f func(context.Context, T) error) error {
	_, err := Map(ctx, limit, items, func(ctx context.Context, item T) (any, error) { return nil, f(ctx, item) })
	return err
}
