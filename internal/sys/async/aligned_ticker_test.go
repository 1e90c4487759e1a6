package async_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
)

// Tickers fire together regardless of when they were created, even if one has twice the period.
func TestTickersOfOnePeriodTickTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const period = 500 * time.Millisecond
		first := async.NewAlignedTicker(period)
		defer first.Stop()
		time.Sleep(130 * time.Millisecond)
		second := async.NewAlignedTicker(period)
		defer second.Stop()
		time.Sleep(300 * time.Millisecond)
		slow := async.NewAlignedTicker(2 * period)
		defer slow.Stop()
		time.Sleep(4 * period) // let the tickers align
		for range 3 {
			<-slow.C
			at := time.Now()
			<-first.C
			<-second.C
			if late := time.Since(at); late != 0 {
				t.Fatalf("the others ticked %v later", late)
			}
			<-first.C
		}
	})
}

// A loop that woke slightly early must not run again immediately.
func TestUntilIsAtLeastHalfAPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const period = time.Second
		for range 100 {
			if d := async.UntilAligned(period); d < period/2 || d > period*3/2 {
				t.Fatalf("%v at %v, want half a period to one and a half", d, time.Now())
			}
			time.Sleep(37 * time.Millisecond)
		}
	})
}
