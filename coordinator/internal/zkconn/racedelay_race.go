//go:build race

package zkconn

import "time"

// RaceDelay is how long to wait before using the first connection when the race detector is
// enabled.
//
// After its first handshake, the client library reads its watch list and last zxid without a lock.
// That race is harmless, because the server already has any watch that is set by then. However, on
// a loaded machine a whole request and reply can complete before that read, and the detector then
// reports the race. The library does not signal when the read is done, so a delay is the only
// remedy.
const RaceDelay = 50 * time.Millisecond
