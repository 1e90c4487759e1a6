//go:build race

package zkconn

import "time"

// RaceDelay is how long to wait before using the first connection, under the race detector only.
// After its first handshake, the library reads its watch list and last zxid without a lock. That is
// harmless, because the server already has any watch that is set by then. However, the detector
// reports a race if a whole request and reply fit in between on a loaded machine, and the library
// gives no signal when it has passed that point.
const RaceDelay = 50 * time.Millisecond
