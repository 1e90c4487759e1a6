package blobstore

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/data/blob"
)

// UnknownGrace is how long a blob is kept if the cluster has no record of it. Such a blob may belong
// to a task that a restore has lost, or to another copy of the cluster.
const UnknownGrace = 7 * 24 * time.Hour

// A ledger is what one garbage collection records for the next. Its items are inputs, and the
// namespaces of tasks. It is in the store, because it grows with the number of blobs. The loss of a
// ledger restarts the grace period.
type ledger struct {
	Incarnation string           `json:"incarnation"`
	Known       []uint64         `json:"known,omitempty"`   // the items that the cluster has referred to; sorted
	Unknown     map[uint64]int64 `json:"unknown,omitempty"` // when each other item was first found, in Unix seconds
}

func itemHash(item string) uint64 {
	sum := sha256.Sum256([]byte(item))
	return binary.BigEndian.Uint64(sum[:])
}

// readLedger returns an empty ledger if the store's ledger is damaged or belongs to another incarnation.
func readLedger(ctx context.Context, b blob.Backend, incarnation string) (l ledger, err error) {
	content, err := readRecord(ctx, b, ledgerKey)
	if err != nil && !errors.Is(err, blob.ErrMismatch) {
		return l, err
	}
	if json.Unmarshal([]byte(content), &l) != nil || l.Incarnation != incarnation {
		l = ledger{Incarnation: incarnation}
	}
	return l, nil
}

func (l ledger) isUnknown(item string) bool {
	_, found := l.Unknown[itemHash(item)]
	return found
}

// An evidence is what the cluster's current state shows about an item.
type evidence int

const (
	noEvidence evidence = iota
	referenced          // a task, a schedule, a pin or a removal record refers to the item
	issued              // the item's task number was issued by this incarnation
	doubtful            // an unreadable manifest may refer to the item
)

// next returns the ledger for the given items, and the items that are in their grace period.
func (l ledger) next(items map[string]evidence, now time.Time) (next ledger, spared []string) {
	next = ledger{Incarnation: l.Incarnation, Unknown: map[uint64]int64{}}
	for item, e := range items {
		hash := itemHash(item)
		_, wasKnown := slices.BinarySearch(l.Known, hash)
		since, wasUnknown := l.Unknown[hash]
		switch {
		case e == issued: // needs no entry
		case e == referenced, wasKnown && e != doubtful:
			next.Known = append(next.Known, hash)
		default:
			if !wasUnknown {
				since = now.Unix()
			}
			next.Unknown[hash] = since
			if now.Sub(time.Unix(since, 0)) < UnknownGrace {
				spared = append(spared, item)
			}
		}
	}
	slices.Sort(next.Known)
	return next, spared
}
