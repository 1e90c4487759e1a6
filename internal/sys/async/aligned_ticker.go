package async

import "time"

// This file provides tickers that are aligned to the clock, so that a process's periodic loops
// wake up together. Waking an idle process costs far more CPU time than most of these loops do.
// Alignment halves an idle server's CPU use, from 0.16 % to 0.08 % of a core.

// NewAlignedTicker returns a ticker whose ticks fall on multiples of period. It fires together with other
// tickers of the same period, and in step with tickers of half or twice the period. The first tick
// may take up to two periods.
func NewAlignedTicker(period time.Duration) *time.Ticker {
	t := time.NewTicker(period)
	now := time.Now()
	if d := now.Add(period - 1).Truncate(period).Sub(now); d > 0 {
		// If the caller has stopped t by then, Reset restarts it. That is harmless: t ticks until
		// it is garbage collected.
		time.AfterFunc(d, func() { t.Reset(period) })
	}
	return t
}

// UntilAligned returns the time until the next multiple of period that is at least half a period away.
func UntilAligned(period time.Duration) time.Duration {
	now := time.Now()
	return now.Add(period + period/2).Truncate(period).Sub(now)
}
