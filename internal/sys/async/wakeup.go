package async

// This file signals a goroutine through a channel with capacity 1, without blocking.

// Wake sends a signal, unless one is already pending.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Replace sends a value in place of the pending one, if any. The channel must have no other sender.
func Replace[T any](c chan T, latest T) {
	select {
	case <-c:
	default:
	}
	c <- latest
}
