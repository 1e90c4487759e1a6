package async

import (
	"context"
	"errors"
	"slices"
	"testing"
)

func TestMapKeepsTheOrder(t *testing.T) {
	got, err := Map(t.Context(), 2, []int{1, 2, 3}, func(_ context.Context, n int) (int, error) { return n * n, nil })
	if err != nil || !slices.Equal(got, []int{1, 4, 9}) {
		t.Errorf("Map = %v, %v", got, err)
	}
}

func TestEachReturnsTheFirstError(t *testing.T) {
	first := errors.New("first")
	err := Each(t.Context(), 2, []int{0, 1, 2, 3, 4}, func(ctx context.Context, n int) error {
		if n == 1 {
			return first
		}
		<-ctx.Done()
		return ctx.Err()
	})
	if err != first {
		t.Errorf("Each = %v, want %v", err, first)
	}
}

func TestEachFailsIfItSkipsItems(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := Each(ctx, 1, []int{1}, func(context.Context, int) error { return nil }); err != context.Canceled {
		t.Errorf("Each = %v, want %v", err, context.Canceled)
	}
}
