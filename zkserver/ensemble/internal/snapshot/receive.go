package snapshot

import (
	"errors"
	"hash/crc32"
	"io"
	"slices"

	"github.com/mwqueue/mw/zkserver/wal"
)

var (
	// ErrBusy means that another snapshot is being written, or that a received snapshot has not
	// been restored yet.
	ErrBusy = errors.New("another snapshot is being written or restored")

	// ErrNoPart means that the sender resumed a transfer for which the receiver has no matching
	// partial file.
	ErrNoPart = errors.New("the partial snapshot from the earlier transfer is gone")
)

// A Part is the received prefix of an interrupted snapshot transfer. The zero Part is empty.
type Part struct {
	Index, Term uint64 // index and term of the snapshot's last entry
	Bytes       uint64 // length of the received prefix of the state
	Sum         uint32 // CRC-32C of the prefix
}

// A partial is the temporary file that holds the received [Part] of a snapshot.
type partial struct {
	Part
	from uint64 // ID of the sender's data directory
	meta []byte
	file *wal.SnapshotWriter
}

// Receive writes a snapshot that another member sends. The from parameter is the ID of the sender's
// data directory. If the connection breaks, Receive keeps the partial file.
func (t *Store) Receive(from uint64, h Head, r io.Reader) error {
	m, err := DecodeMeta(h.meta)
	if err != nil {
		return err
	}
	select {
	case t.writing <- struct{}{}:
		defer func() { <-t.writing }()
	default:
		return ErrBusy
	}
	if t.received.Load() != 0 {
		return ErrBusy
	}
	if h.id().Index <= t.log.SnapshotIndex() {
		t.DropPart()
		_, err := io.Copy(io.Discard, r) // Raft will ignore this old snapshot and reply to the leader
		return err
	}
	m.Received = true
	p, err := t.begin(from, h, m)
	if err != nil {
		return err
	}
	broken, err := p.fill(r)
	switch {
	case broken:
		t.partMu.Lock()
		t.part = p
		t.partMu.Unlock()
		return err
	case err != nil:
		p.file.Abort()
		return err
	}
	if _, err = p.file.Commit(); err == nil {
		t.received.Store(p.Index)
	}
	return err
}

// begin returns the partial file that a resumed transfer continues, or creates a new file.
func (t *Store) begin(from uint64, h Head, m Meta) (*partial, error) {
	t.partMu.Lock()
	defer t.partMu.Unlock()
	p, id := t.part, h.id()
	if h.offset > 0 {
		if p == nil || p.from != from || p.Index != id.Index || p.Term != id.Term || p.Bytes != h.offset || !slices.Equal(p.meta, h.meta) {
			return nil, ErrNoPart
		}
		t.part = nil
		return p, nil
	}
	t.dropPartLocked()
	b, err := m.Encode()
	if err != nil {
		return nil, err
	}
	file, err := t.log.Log.CreateSnapshot(id, b)
	if err != nil {
		return nil, err
	}
	return &partial{Part: Part{Index: id.Index, Term: id.Term}, from: from, meta: h.meta, file: file}, nil
}

// fill copies r to the file. The broken result is true if the connection failed and the file has
// data worth keeping.
func (p *partial) fill(r io.Reader) (broken bool, err error) {
	b := make([]byte, 64<<10)
	for {
		n, err := r.Read(b)
		if n > 0 {
			if _, err := p.file.Write(b[:n]); err != nil {
				return false, err
			}
			p.Bytes += uint64(n)
			p.Sum = crc32.Update(p.Sum, castagnoli(), b[:n])
		}
		switch {
		case errors.Is(err, io.EOF):
			return false, nil
		case err != nil:
			return p.Bytes > 0, err
		}
	}
}

// Restored records that the machine has been restored from the received snapshot.
func (t *Store) Restored() {
	t.rearm()
	t.received.Store(0)
}

// Unused records that Raft does not need the received snapshot at index.
func (t *Store) Unused(index uint64) { t.received.CompareAndSwap(index, 0) }

// PartFrom returns the partial snapshot received from the member with the given data directory ID.
func (t *Store) PartFrom(directory uint64) Part {
	t.partMu.Lock()
	defer t.partMu.Unlock()
	if t.part == nil || t.part.from != directory {
		return Part{}
	}
	return t.part.Part
}

// DropPart deletes the partial snapshot, if there is one.
func (t *Store) DropPart() {
	t.partMu.Lock()
	defer t.partMu.Unlock()
	t.dropPartLocked()
}

// dropPartOf deletes the partially received snapshot if it has the given ID. It is called before
// this member writes its own snapshot with that ID, because both snapshots would use the same file
// name.
func (t *Store) dropPartOf(id wal.SnapshotID) {
	t.partMu.Lock()
	defer t.partMu.Unlock()
	if t.part != nil && t.part.Index == id.Index && t.part.Term == id.Term {
		t.dropPartLocked()
	}
}

func (t *Store) dropPartLocked() {
	if t.part != nil {
		t.part.file.Abort()
		t.part = nil
	}
}
