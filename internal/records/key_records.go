package records

import "time"

// KeyRecordsPath is the parent of the blocks of key records, which outlast the history.
const KeyRecordsPath = "/key-records"

// KeyLifetime is how long after its task has finished an idempotency key lasts at least, if a user has chosen the key
// without a lifetime of its own.
const KeyLifetime = 24 * time.Hour
