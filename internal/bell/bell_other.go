//go:build !linux

package bell

// A Bell only receives from the channel on this system.
type Bell struct{}

// Receive takes a token from c, and blocks until there is one.
func (*Bell) Receive(c <-chan struct{}) { <-c }

// Ring does nothing.
func (*Bell) Ring() {}

// Close does nothing.
func (*Bell) Close() {}
