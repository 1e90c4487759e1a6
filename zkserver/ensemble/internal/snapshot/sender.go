package snapshot

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/zkserver/ensemble/internal/raftlog"
	"github.com/mwqueue/mw/zkserver/wal"
)

// A Sender runs the snapshot transfers that Raft requests.
type Sender struct {
	log       *raftlog.Storage
	transport transport                                   // nil if there are no other members
	number    func(raftID uint64) (number int, ok bool)   // maps a Raft ID to a member number
	Done      func(to uint64, status raft.SnapshotStatus) // reports a transfer's outcome to Raft
	logger    zerolog.Logger

	Wake  chan struct{} // signaled when a transfer is queued; see Sender.Take
	slots chan struct{}

	mu      sync.Mutex // protects the fields below
	waiting []*pb.Message
	failed  map[uint64]int // consecutive failures by Raft ID
}

// A transport sends a snapshot stream. See ensemble.Transport.
type transport interface {
	SendSnapshot(ctx context.Context, to int, open func(have Part) (io.ReadCloser, error)) error
}

const (
	maxSending = 2 // maximum number of concurrent transfers

	// Raft retries as soon as a failure is reported, so reports are delayed with exponential
	// backoff.
	minBackoff = 50 * time.Millisecond
	maxBackoff = 5 * time.Second
)

// NewSender returns a Sender. The caller must set the Done field before calling Run.
func NewSender(log *raftlog.Storage, t transport, number func(uint64) (int, bool), logger zerolog.Logger) *Sender {
	return &Sender{log: log, transport: t, number: number, logger: logger, Wake: make(chan struct{}, 1), slots: make(chan struct{}, maxSending)}
}

// Add queues a snapshot transfer. m is Raft's MsgSnap, which contains only the metadata.
func (t *Sender) Add(m *pb.Message) {
	t.mu.Lock()
	t.waiting = append(slices.DeleteFunc(t.waiting, func(w *pb.Message) bool { return w.GetTo() == m.GetTo() }), m)
	t.mu.Unlock()
	async.Wake(t.Wake)
}

// Take removes and returns the queued transfers.
func (t *Sender) Take() []*pb.Message {
	t.mu.Lock()
	defer t.mu.Unlock()
	taken := t.waiting
	t.waiting = nil
	return taken
}

// Run sends snapshots until ctx is done.
func (t *Sender) Run(ctx context.Context) error {
	var g errgroup.Group
	defer g.Wait()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-t.Wake:
		}
		for _, m := range t.Take() {
			g.Go(func() error {
				select {
				case t.slots <- struct{}{}:
				case <-ctx.Done():
					return nil
				}
				err := t.send(ctx, m)
				<-t.slots
				_ = async.Sleep(ctx, t.backoff(m.GetTo(), err))
				t.Ended(m, err)
				return nil
			})
		}
	}
}

// backoff records a transfer's result and returns the delay before reporting it to Raft.
func (t *Sender) backoff(to uint64, err error) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		delete(t.failed, to)
		return 0
	}
	if t.failed == nil {
		t.failed = make(map[uint64]int)
	}
	t.failed[to] = min(t.failed[to]+1, 16)
	return min(minBackoff<<(t.failed[to]-1), maxBackoff)
}

// send sends one snapshot.
func (t *Sender) send(ctx context.Context, m *pb.Message) error {
	to, ok := t.number(m.GetTo())
	if !ok || t.transport == nil {
		return errors.New("no such member")
	}
	return t.transport.SendSnapshot(ctx, to, func(have Part) (io.ReadCloser, error) { return t.Open(m, have) })
}

// Open returns the stream for a snapshot transfer. If possible, the stream resumes after the part
// that the receiver already has.
func (t *Sender) Open(m *pb.Message, have Part) (io.ReadCloser, error) {
	if have.Bytes > 0 {
		number, _ := t.number(m.GetTo())
		r, err := t.resume(m, have)
		if err == nil {
			t.logger.Info().Int("member", number).Uint64("index", have.Index).Uint64("bytes", have.Bytes).Msg("resuming snapshot transfer")
			return r, nil
		}
		t.logger.Info().Int("member", number).Uint64("index", have.Index).Err(err).Msg("restarting snapshot transfer from the beginning")
	}
	at := m.GetSnapshot().GetMetadata()
	file, err := t.log.Log.OpenSnapshot(wal.SnapshotID{Index: at.GetIndex(), Term: at.GetTerm()})
	if err != nil {
		return nil, err
	}
	return stream(nil, m, file)
}

// resume returns a stream with the rest of a snapshot that the receiver has partly received. That
// snapshot may be older than the snapshot that Raft asked to send. This is harmless, because the
// follower's responses then give Raft the follower's real position.
func (t *Sender) resume(m *pb.Message, have Part) (_ io.ReadCloser, err error) {
	if !t.log.Suffices(have.Index) {
		return nil, errors.New("the log entries after the snapshot were compacted")
	}
	file, err := t.log.Log.OpenSnapshot(wal.SnapshotID{Index: have.Index, Term: have.Term})
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			file.Close()
		}
	}()
	sum := crc32.New(castagnoli())
	if _, err := io.CopyN(sum, file, int64(have.Bytes)); err != nil {
		return nil, err
	}
	if sum.Sum32() != have.Sum {
		return nil, errors.New("the partial snapshot has a different checksum")
	}
	meta, err := DecodeMeta(file.Meta())
	if err != nil {
		return nil, err
	}
	m = proto.CloneOf(m)
	m.Snapshot.Metadata = &pb.SnapshotMetadata{Index: &have.Index, Term: &have.Term, ConfState: meta.Members.Conf}
	prefix := binary.BigEndian.AppendUint32(nil, resumed)
	return stream(binary.BigEndian.AppendUint64(prefix, have.Bytes), m, file)
}

// Ended logs a transfer's outcome and reports it to Raft. After a failure, Raft retries, possibly
// with a newer snapshot.
func (t *Sender) Ended(m *pb.Message, err error) {
	status := raft.SnapshotFinish
	number, _ := t.number(m.GetTo())
	index := m.GetSnapshot().GetMetadata().GetIndex()
	if err != nil {
		status = raft.SnapshotFailure
		t.logger.Warn().Int("member", number).Uint64("index", index).Err(err).Msg("snapshot not sent")
	} else {
		t.logger.Info().Int("member", number).Uint64("index", index).Msg("snapshot sent")
	}
	t.Done(m.GetTo(), status)
}
