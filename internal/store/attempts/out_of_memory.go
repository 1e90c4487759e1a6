package attempts

import "strings"

// The error of an attempt that has run out of memory starts with one of these texts. Clients search for them, so do
// not change them.
const (
	OverMemoryLimit = "used more than its --mem " // followed by the limit
	HostOutOfMemory = "the kernel killed one of its processes because the worker's host ran out of memory"
)

// IsOutOfMemory reports whether an attempt with the given error has run out of memory.
func IsOutOfMemory(text string) bool {
	return strings.HasPrefix(text, OverMemoryLimit) || strings.HasPrefix(text, HostOutOfMemory)
}
