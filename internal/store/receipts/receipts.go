// Package receipts records the outcomes of API requests by their idempotency keys. It serves the requests
// whose tasks cannot hold the key themselves, such as retries and unique tasks.
//
// A request claims its receipt before it has any effect, and stores its outcome afterwards. If a master dies
// in between, the claim remains, so the request never runs twice.
package receipts

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

// Root has up to 256 buckets per owner, which hold the receipts.
const Root = task.GroupsPath + "/.receipts"

const (
	// Lifetime is how long a receipt is kept. A full bucket refuses new requests.
	Lifetime = 24 * time.Hour

	maxPerBucket = 1000
	deleteBatch  = 250       // a full bucket does not fit into one transaction
	maxOutcome   = 256 << 10 // after compression
	pollInterval = 100 * time.Millisecond
)

// These are the errors of [Store.Claim].
var (
	ErrOtherRequest = errors.New("it was sent with a different request")
	ErrUnresolved   = errors.New("an earlier request with this idempotency key may have taken effect")
	ErrFull         = errors.New("too many requests had idempotency keys in the last 24 hours")
)

// A Store keeps receipts in ZooKeeper.
type Store struct {
	Sessions *coordinator.Client
	Patience time.Duration // how long Claim waits for a request in progress
}

// A Request identifies an API request.
type Request struct {
	Digest   string `json:"request"`            // of its exact bytes
	Untraced string `json:"untraced,omitempty"` // of its content without trace labels; a master of 1.4.0 stores none
}

func (r Request) repeats(first Request) bool {
	return r.Digest == first.Digest || first.Untraced != "" && r.Untraced == first.Untraced
}

// A record is the data of a receipt's znode.
type record struct {
	Request
	By      string `json:"by,omitempty"`      // identifies the claim; empty once the request has ended
	Partial bool   `json:"partial,omitempty"` // a repeated request continues the work
	Outcome []byte `json:"outcome,omitempty"` // JSON with gzip; empty if it was too large
}

func (r record) encode() []byte {
	data, _ := json.Marshal(r) // A record always encodes.
	return data
}

func (r record) readOutcome(to any) error {
	unzip, err := gzip.NewReader(bytes.NewReader(r.Outcome))
	if err != nil {
		return fmt.Errorf("%w: its response was too large to keep", ErrUnresolved)
	}
	return json.NewDecoder(unzip).Decode(to)
}

// A Claim is the exclusive right to carry out a request.
type Claim struct {
	store  Store
	path   string
	record record
}

// Claim decodes the request's earlier outcome, if any, into *outcome. It returns a nil Claim if that outcome is
// final. Otherwise the caller must carry out the request, and then finish or release the claim.
func (st Store) Claim(ctx context.Context, owner, key string, request Request, outcome any) (*Claim, error) {
	sum := sha256.Sum256([]byte(key))
	c := &Claim{st, fmt.Sprintf("%s/%s.%x/%x", Root, owner, sum[:1], sum[1:17]), record{Request: request, By: rand.Text()}}
	for deadline := time.Now().Add(st.Patience); ; {
		s, stored, version, err := c.read(ctx)
		switch {
		case errors.Is(err, coordinator.ErrNoNode):
			if err = makeRoom(ctx, s, path.Dir(c.path)); err == nil {
				_, err = s.Create(ctx, c.path, c.record.encode(), coordinator.Persistent)
			}
		case err != nil, stored.By == c.record.By: // In the second case, the reply to the claim was lost.
		case !request.repeats(stored.Request):
			return nil, ErrOtherRequest
		case stored.By != "":
			if time.Now().After(deadline) || async.Sleep(ctx, pollInterval) != nil {
				return nil, fmt.Errorf("%w: it is still running, or its master has failed; "+
					"try again later, or check the tasks and use a new key", ErrUnresolved)
			}
			continue
		default:
			if err := stored.readOutcome(outcome); err != nil || !stored.Partial {
				return nil, err
			}
			_, err = s.Set(ctx, c.path, c.record.encode(), version)
		}
		if err == nil {
			return c, nil
		}
		if !mustReread(err) || ctx.Err() != nil {
			return nil, err
		}
	}
}

func (c *Claim) read(ctx context.Context) (s *coordinator.Session, r record, version int32, err error) {
	if s, err = c.store.Sessions.Session(ctx); err == nil {
		err = s.Sync(ctx, "/")
	}
	if err != nil {
		return s, r, 0, err
	}
	data, stat, err := s.Get(ctx, c.path)
	if err == nil {
		err = json.Unmarshal(data, &r)
	}
	return s, r, stat.Version, err
}

// mustReread reports whether a write has lost a race or its reply.
func mustReread(err error) bool {
	return errors.Is(err, coordinator.ErrNodeExists) || errors.Is(err, coordinator.ErrBadVersion) ||
		errors.Is(err, coordinator.ErrUnknownOutcome) || errors.Is(err, coordinator.ErrSessionLost)
}

// Finish stores the request's outcome. If the outcome is partial, a repeated request gets a new claim.
func (c *Claim) Finish(ctx context.Context, outcome any, partial bool) error {
	var packed bytes.Buffer
	zip := gzip.NewWriter(&packed)
	if err := errors.Join(json.NewEncoder(zip).Encode(outcome), zip.Close()); err != nil {
		return err
	}
	r := record{Request: c.record.Request, Partial: partial}
	if packed.Len() <= maxOutcome {
		r.Outcome = packed.Bytes()
	}
	return c.end(ctx, func(version int32) coordinator.Op { return coordinator.SetOp(c.path, r.encode(), version) })
}

// Release frees the key of a request that had no effect.
func (c *Claim) Release(ctx context.Context) error {
	return c.end(ctx, func(version int32) coordinator.Op { return coordinator.DeleteOp(c.path, version) })
}

// end repeats a write until the claim is gone.
func (c *Claim) end(ctx context.Context, write func(version int32) coordinator.Op) error {
	for {
		s, stored, version, err := c.read(ctx)
		if err == nil && stored.By == c.record.By {
			_, err = s.Commit(ctx, write(version))
		}
		if errors.Is(err, coordinator.ErrNoNode) {
			return nil
		}
		if !mustReread(err) || ctx.Err() != nil {
			return err
		}
	}
}

// makeRoom ensures that a bucket exists and can take another receipt.
func makeRoom(ctx context.Context, s *coordinator.Session, bucket string) error {
	stat, exists, err := s.Exists(ctx, bucket)
	if err != nil || exists && stat.NumChildren < maxPerBucket {
		return err
	}
	if exists {
		kept, err := expire(ctx, s, bucket, Lifetime)
		if err == nil && kept >= maxPerBucket {
			return ErrFull
		}
		return err
	}
	for _, dir := range []string{task.GroupsPath, Root, bucket} {
		if _, exists, err = s.Exists(ctx, dir); err == nil && !exists {
			_, err = s.Create(ctx, dir, nil, coordinator.Persistent)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Expire deletes all receipts of at least the given age.
func (st Store) Expire(ctx context.Context, age time.Duration) error {
	s, err := st.Sessions.Session(ctx)
	if err != nil {
		return err
	}
	buckets, _, err := s.Children(ctx, Root)
	for i := 0; i < len(buckets) && err == nil; i++ {
		_, err = expire(ctx, s, Root+"/"+buckets[i], age)
	}
	if errors.Is(err, coordinator.ErrNoNode) {
		return nil
	}
	return err
}

func expire(ctx context.Context, s *coordinator.Session, bucket string, age time.Duration) (kept int, err error) {
	names, _, err := s.Children(ctx, bucket)
	if err != nil || len(names) == 0 {
		return 0, err
	}
	now, err := s.Set(ctx, bucket, nil, coordinator.AnyVersion) // The local clock may be wrong.
	if err != nil {
		return 0, err
	}
	reads := make([]coordinator.Read, len(names))
	for i, name := range names {
		reads[i] = coordinator.ReadExists(bucket + "/" + name)
	}
	var deletes []coordinator.Op
	for i, got := range s.ReadEach(ctx, reads) {
		if got.Err == nil && now.Mtime.Sub(got.Stat.Mtime) >= age {
			deletes = append(deletes, coordinator.DeleteOp(bucket+"/"+names[i], got.Stat.Version))
		}
	}
	for batch := range slices.Chunk(deletes, deleteBatch) {
		// ErrNoNode means that another master was faster, and ErrBadVersion that a request has been resumed.
		_, err := s.Commit(ctx, batch...)
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) && !errors.Is(err, coordinator.ErrBadVersion) {
			return 0, err
		}
	}
	return len(names) - len(deletes), nil
}
