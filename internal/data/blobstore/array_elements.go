package blobstore

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

// ZooKeeper has no attempt records for array elements, so the records are in the store. They are
// grouped into segments, whose keys show the range of positions that they cover.

// An Element is the record of one attempt of an array element.
type Element struct {
	Position int `json:"element"`
	Number   int `json:"attempt"`
	task.Attempt
}

// IsAfter reports whether e is a later attempt of its element than other.
func (e Element) IsAfter(other Element) bool {
	return cmp.Or(cmp.Compare(e.Number, other.Number), e.Started.Compare(other.Started)) > 0
}

// A Segment is a blob with records of elements that ran on one worker.
type Segment struct {
	Worker   string          `json:"worker"`
	Elements []Element       `json:"elements,omitempty"`
	Silent   []SilentElement `json:"silent,omitempty"`

	// These fields distinguish the copies of a cluster that share a store. See [Client.Label].
	Submitted int64  `json:"submitted,omitempty"` // a copied or rolled-back cluster issues IDs again
	Restore   string `json:"restore,omitempty"`   // a restored cluster runs unfinished arrays again
}

// Label records in a segment which copy of the cluster has run its elements. If ZooKeeper is
// unavailable, the segment may remain unlabeled, and every copy accepts it.
func (c *Client) Label(ctx context.Context, namespace string, s *Segment) {
	o, err := c.readOrigin(ctx, namespace)
	if err == nil {
		c.restore.Store(new(o.restores.Label()))
	}
	s.Submitted = o.submitted
	if label := c.restore.Load(); label != nil {
		s.Restore = *label
	}
}

// An origin identifies an array among the copies of a cluster.
type origin struct {
	submitted int64 // in Unix milliseconds on ZooKeeper's clock; 0 if unknown
	restores  records.RestoreLog
}

// excludes reports whether a segment belongs to another copy of the cluster.
func (o origin) excludes(s Segment) bool {
	isOtherArray := s.Submitted != 0 && o.submitted != 0 && s.Submitted != o.submitted
	return isOtherArray || s.Restore != "" && o.restores.Rank(s.Restore) == 0
}

func (c *Client) readOrigin(ctx context.Context, namespace string) (o origin, err error) {
	n, _ := task.ParseSeq(path.Base(namespace))
	err = c.withSession(ctx, func(s *coordinator.Session) (err error) {
		if o.restores, err = readRestores(ctx, s); err != nil {
			return err
		}
		stat, exists, err := s.Exists(ctx, task.Path(n.TaskID()))
		if exists {
			o.submitted = stat.Ctime.UnixMilli()
		}
		if exists || err != nil {
			return err
		}
		f, err := taskstore.LoadArchived(ctx, s, n.TaskID())
		if !f.Submitted.IsZero() {
			o.submitted = f.Submitted.UnixMilli()
		}
		return err
	})
	return o, err
}

// A SilentElement is the record of an element that succeeded without output. It holds the position,
// the attempt number, the start in Unix microseconds, the duration in microseconds, the CPU time in
// milliseconds, and the peak memory in bytes.
type SilentElement [6]int64

const (
	// segmentBlock is the number of positions whose segments share a directory. It bounds the
	// listing that a reader needs.
	segmentBlock = 10_000

	maxSegmentBytes = 256 << 20
)

func segmentDir(namespace string, block int) string {
	return fmt.Sprintf("%s/elements/%d", namespace, block)
}

// Blobs encodes the records as one blob per block of positions, and returns the blobs by key.
func (s Segment) Blobs(namespace string) map[string][]byte {
	type part struct {
		Segment
		first, last int
	}
	parts := map[int]*part{}
	partOf := func(position int) *part {
		p := parts[position/segmentBlock]
		if p == nil {
			p = &part{Segment{Worker: s.Worker, Submitted: s.Submitted, Restore: s.Restore}, position, position}
			parts[position/segmentBlock] = p
		}
		p.first, p.last = min(p.first, position), max(p.last, position)
		return p
	}
	for _, e := range s.Elements {
		p := partOf(e.Position)
		p.Elements = append(p.Elements, e)
	}
	for _, e := range s.Silent {
		p := partOf(int(e[0]))
		p.Silent = append(p.Silent, e)
	}
	blobs := make(map[string][]byte)
	for block, p := range parts {
		data := encode(p.Segment)
		key := fmt.Sprintf("%s/%d-%d.%s", segmentDir(namespace, block), p.first, p.last, blob.Sum(data))
		blobs[key] = data
	}
	return blobs
}

// An ElementReader looks up the records of one array's elements, in ascending order of position. It
// is not safe for concurrent use.
type ElementReader struct {
	client    *Client
	store     blob.Store
	namespace string
	last      int
	origin    origin // read by the first lookup

	block   int                   // the block whose segments have been listed; -1 before the first lookup
	unread  []segmentKey          // sorted by first position
	records map[int]rankedElement // the latest attempts in the segments that have been read
}

type rankedElement struct {
	Element
	rank int // see records.RestoreLog.Rank; 0 if the segment is unlabeled
}

// replaces is like [Element.IsAfter], but an attempt after a restore also replaces the attempts that
// the original cluster has made since the backup.
func (e rankedElement) replaces(other rankedElement) bool {
	if e.rank != other.rank && min(e.rank, other.rank) > 0 {
		return e.rank > other.rank
	}
	return e.IsAfter(other.Element)
}

type segmentKey struct {
	key         string
	first, last int
}

// NewElementReader returns a reader for the positions up to last.
func (c *Client) NewElementReader(store blob.Store, namespace string, last int) *ElementReader {
	return &ElementReader{client: c, store: store, namespace: namespace, last: last, block: -1}
}

// Find returns the latest attempt of an element, and reports whether the store has a record.
func (r *ElementReader) Find(ctx context.Context, position int) (e Element, found bool, err error) {
	if block := position / segmentBlock; block != r.block {
		if err := r.list(ctx, block); err != nil {
			return e, false, err
		}
	}
	for len(r.unread) > 0 && r.unread[0].first <= position {
		if err := r.readAhead(ctx, position); err != nil {
			return e, false, err
		}
	}
	ranked, found := r.records[position]
	delete(r.records, position)
	return ranked.Element, found, nil
}

func (r *ElementReader) list(ctx context.Context, block int) error {
	keys, err := r.store.List(ctx, segmentDir(r.namespace, block))
	if err == nil && r.block < 0 {
		err = r.store.Retry(ctx, func() (err error) {
			r.origin, err = r.client.readOrigin(ctx, r.namespace)
			return err
		})
	}
	if err != nil {
		return err
	}
	r.block, r.unread, r.records = block, nil, map[int]rankedElement{}
	for _, key := range keys {
		s := segmentKey{key: key}
		if _, err := fmt.Sscanf(path.Base(key), "%d-%d.", &s.first, &s.last); err == nil && s.first <= r.last {
			r.unread = append(r.unread, s)
		}
	}
	slices.SortFunc(r.unread, func(a, b segmentKey) int { return cmp.Compare(a.first, b.first) })
	return nil
}

// readAhead downloads the next segments in parallel, and keeps the records from the given position on.
func (r *ElementReader) readAhead(ctx context.Context, from int) error {
	r.unread = slices.DeleteFunc(r.unread, func(s segmentKey) bool { return s.last < from })
	next := r.unread[:min(len(r.unread), Concurrency)]
	segments, err := async.Map(ctx, Concurrency, next, func(ctx context.Context, k segmentKey) (Segment, error) {
		return readSegment(ctx, r.store, k.key)
	})
	if err != nil {
		return err
	}
	r.unread = r.unread[len(segments):]
	for _, s := range segments {
		if r.origin.excludes(s) {
			continue
		}
		for _, e := range s.Silent {
			started := time.UnixMicro(e[2]).UTC()
			s.Elements = append(s.Elements, Element{int(e[0]), int(e[1]), task.Attempt{
				Outcome: task.OutcomeDone, Started: started, Ended: started.Add(time.Duration(e[3]) * time.Microsecond), CPUMillis: e[4], PeakMemory: e[5],
			}})
		}
		rank := r.origin.restores.Rank(s.Restore)
		for _, element := range s.Elements {
			e := rankedElement{element, rank}
			e.Worker, e.Artifacts.Namespace = s.Worker, r.namespace
			if had, ok := r.records[e.Position]; e.Position >= from && (!ok || e.replaces(had)) {
				r.records[e.Position] = e
			}
		}
	}
	return nil
}

func readSegment(ctx context.Context, store blob.Store, key string) (s Segment, err error) {
	data, err := store.ReadAll(ctx, key, maxSegmentBytes)
	if err == nil && json.Unmarshal(data, &s) != nil {
		err = fmt.Errorf("blob %s: %w", key, blob.ErrMalformed)
	}
	return s, err
}
