package blobstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/blob"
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

	// Submitted is the result of [Client.Submitted]. It distinguishes arrays with the same ID, which a
	// copied or rolled-back cluster issues again.
	Submitted int64 `json:"submitted,omitempty"`
}

// Submitted returns the time at which a namespace's task was submitted, in Unix milliseconds on
// ZooKeeper's clock. It returns 0 if the time is unknown.
func (c *Client) Submitted(ctx context.Context, namespace string) (millis int64, err error) {
	n, _ := task.ParseSeq(path.Base(namespace))
	err = c.withSession(ctx, func(s *coordinator.Session) error {
		stat, exists, err := s.Exists(ctx, task.Path(n.TaskID()))
		if exists {
			millis = stat.Ctime.UnixMilli()
		}
		if exists || err != nil {
			return err
		}
		data, _, err := s.Get(ctx, task.HistoryBlockPath(task.HistoryOf(n)))
		if errors.Is(err, coordinator.ErrNoNode) {
			return nil
		}
		if f, _ := task.ParseHistory(task.HistoryOf(n), data).Find(n); !f.Submitted.IsZero() {
			millis = f.Submitted.UnixMilli()
		}
		return err
	})
	return millis, err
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
			p = &part{Segment{Worker: s.Worker, Submitted: s.Submitted}, position, position}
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
	submitted int64 // read by the first lookup

	block   int             // the block whose segments have been listed; -1 before the first lookup
	unread  []segmentKey    // sorted by first position
	records map[int]Element // the latest attempts in the segments that have been read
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
	e, found = r.records[position]
	delete(r.records, position)
	return e, found, nil
}

func (r *ElementReader) list(ctx context.Context, block int) error {
	keys, err := r.store.List(ctx, segmentDir(r.namespace, block))
	if err == nil && r.block < 0 {
		err = r.store.Retry(ctx, func() (err error) {
			r.submitted, err = r.client.Submitted(ctx, r.namespace)
			return err
		})
	}
	if err != nil {
		return err
	}
	r.block, r.unread, r.records = block, nil, map[int]Element{}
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
	segments := make([]Segment, min(len(r.unread), Concurrency))
	g, ctx := errgroup.WithContext(ctx)
	for i := range segments {
		g.Go(func() error {
			key := r.unread[i].key
			data, err := r.store.ReadAll(ctx, key, maxSegmentBytes)
			if err == nil && json.Unmarshal(data, &segments[i]) != nil {
				err = fmt.Errorf("blob %s: %w", key, blob.ErrMalformed)
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	r.unread = r.unread[len(segments):]
	for _, s := range segments {
		if s.Submitted != 0 && r.submitted != 0 && s.Submitted != r.submitted {
			continue
		}
		for _, e := range s.Silent {
			started := time.UnixMicro(e[2]).UTC()
			s.Elements = append(s.Elements, Element{int(e[0]), int(e[1]), task.Attempt{
				Outcome: task.OutcomeDone, Started: started, Ended: started.Add(time.Duration(e[3]) * time.Microsecond), CPUMillis: e[4], PeakMemory: e[5],
			}})
		}
		for _, e := range s.Elements {
			e.Worker, e.Artifacts.Namespace = s.Worker, r.namespace
			if had, ok := r.records[e.Position]; e.Position >= from && (!ok || e.IsAfter(had)) {
				r.records[e.Position] = e
			}
		}
	}
	return nil
}
