// Package async holds small tools for goroutines: sleeps, tickers, wake-ups, inboxes, pools and bounded fan-outs.
package async
