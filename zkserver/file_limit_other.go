//go:build !unix

package zkserver

import "math"

// fileLimit returns a large number, because this system has no known file descriptor limit.
func fileLimit() int { return math.MaxInt32 }
