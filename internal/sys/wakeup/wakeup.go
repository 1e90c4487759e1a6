// Package wakeup signals a goroutine through a channel with capacity 1, without blocking.
package wakeup

// Send sends a signal, unless one is already pending.
func Send(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
