package async

import (
	"runtime"
	"testing"
	"testing/synctest"
)

// synctest also fails the test if a goroutine remains after Close.
func TestPoolGrowsOnlyWhileAllAreBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool()
		defer p.Close()
		before := runtime.NumGoroutine()
		for round := range 3 {
			began, end := make(chan struct{}), make(chan struct{})
			for range 5 {
				p.Go(func() {
					began <- struct{}{}
					<-end
				})
			}
			for range 5 {
				<-began
			}
			close(end)
			synctest.Wait()
			if got := runtime.NumGoroutine() - before; got > 5 {
				t.Errorf("%d goroutines after %d rounds of 5 jobs", got, round+1)
			}
		}
	})
}
