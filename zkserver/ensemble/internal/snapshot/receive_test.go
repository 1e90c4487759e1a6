package snapshot

import (
	"bytes"
	"context"
	"errors"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/ensemble/internal/raftlog"
	"github.com/mwqueue/mw/zkserver/internal/membership"
	"github.com/mwqueue/mw/zkserver/wal"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// A testStore is a Store on a simulated disk.
type testStore struct {
	*Store
	disk *waltest.Disk
}

func newTestStore(t *testing.T) *testStore {
	t.Helper()
	disk := waltest.New(1)
	log, err := wal.Open(wal.Options{Dir: "/data", FS: disk, SegmentBytes: 64 << 10, Identity: func() []byte { return nil }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { log.Close() })
	return &testStore{NewStore(raftlog.New(log, 0), noMembers, 100, 1<<20, zerolog.Logger{}), disk}
}

// files returns the names of all snapshot files, including partial files.
func (k *testStore) files(t *testing.T) (files []string) {
	t.Helper()
	names, err := k.disk.ReadDir("/data")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if strings.Contains(name, ".snap") {
			files = append(files, name)
		}
	}
	return files
}

// headOf returns the stream header for a snapshot at index. A non-zero offset resumes a transfer.
func headOf(t *testing.T, index, offset uint64) Head {
	t.Helper()
	b, err := Meta{Members: &membership.State{Conf: &pb.ConfState{Voters: []uint64{1}}}}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	m := &pb.Message{Snapshot: &pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: &index, Term: new(uint64(3))}}}
	return Head{offset: offset, Message: m, meta: b}
}

func brokenAfter(b []byte) io.Reader {
	return io.MultiReader(bytes.NewReader(b), iotest.ErrReader(io.ErrUnexpectedEOF))
}

func TestInterruptedTransferResumes(t *testing.T) {
	k := newTestStore(t)
	state := make([]byte, 700<<10)
	for i := range state {
		state[i] = byte(rand.Uint32())
	}
	const sender = 77
	have := uint64(0)
	for _, upTo := range []int{100, 300 << 10, 300<<10 + 1} {
		if err := k.Receive(sender, headOf(t, 50, have), brokenAfter(state[have:upTo])); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Fatalf("the connection breaks after %d bytes: %v", upTo, err)
		}
		p := k.part
		if p == nil || p.Bytes != uint64(upTo) || p.Sum != crc32.Checksum(state[:upTo], castagnoli()) {
			t.Fatalf("after %d bytes it has %+v", upTo, p)
		}
		have = p.Bytes
	}
	if err := k.Receive(sender, headOf(t, 50, have), bytes.NewReader(state[have:])); err != nil {
		t.Fatal(err)
	}
	r, err := k.log.Log.OpenSnapshot(wal.SnapshotID{Index: 50, Term: 3})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, state) {
		t.Errorf("%d bytes are in the file, %v", len(got), err)
	}
	if files := k.files(t); len(files) != 1 || k.part != nil {
		t.Errorf("files %q, part %+v", files, k.part)
	}
}

func TestResumeRequiresSameSnapshot(t *testing.T) {
	for name, try := range map[string]func(k *testStore) error{
		"another sender": func(k *testStore) error { return k.Receive(78, headOf(t, 50, 5), strings.NewReader("rest")) },
		"another entry":  func(k *testStore) error { return k.Receive(77, headOf(t, 51, 5), strings.NewReader("rest")) },
		"another offset": func(k *testStore) error { return k.Receive(77, headOf(t, 50, 4), strings.NewReader("rest")) },
		"during another write": func(k *testStore) error {
			k.writing <- struct{}{}
			defer func() { <-k.writing }()
			return k.Receive(77, headOf(t, 50, 5), strings.NewReader("rest"))
		},
	} {
		k := newTestStore(t)
		_ = k.Receive(77, headOf(t, 50, 0), brokenAfter([]byte("begin")))
		if err := try(k); err == nil {
			t.Errorf("%s: the transfer was resumed", name)
		}
		if k.part == nil || k.part.Bytes != 5 {
			t.Errorf("%s: the part is lost", name)
		}
	}
}

// A partial file must be deleted once it is not needed.
func TestPartialFilesAreRemoved(t *testing.T) {
	for name, end := range map[string]func(t *testing.T, k *testStore){
		"disk full": func(t *testing.T, k *testStore) {
			if err := k.freeDisk(100); err != nil {
				t.Error(err)
			}
		},
		"at shutdown": func(t *testing.T, k *testStore) { k.DropPart() },
		"replaced by another transfer": func(t *testing.T, k *testStore) {
			if err := k.Receive(78, headOf(t, 60, 0), strings.NewReader("whole")); err != nil {
				t.Error(err)
			}
			if err := k.log.Log.DropSnapshots(0); err != nil {
				t.Error(err)
			}
		},
		"too old": func(t *testing.T, k *testStore) {
			k.log.SetSnapshot(wal.SnapshotID{Index: 70, Term: 3}, nil)
			if err := k.Receive(77, headOf(t, 50, 5), strings.NewReader("rest")); err != nil {
				t.Error(err)
			}
		},
	} {
		k := newTestStore(t)
		_ = k.Receive(77, headOf(t, 50, 0), brokenAfter([]byte("begin")))
		if files := k.files(t); len(files) != 1 {
			t.Errorf("%s: files %q", name, files)
		}
		end(t, k)
		if files := k.files(t); len(files) != 0 {
			t.Errorf("%s: files %q are left", name, files)
		}
	}
}

// A snapshot that was received but never restored may be ahead of the applied index. The log
// entries before that snapshot must be kept, even on a full disk.
func TestTheLogThatIsNotAppliedIsKept(t *testing.T) {
	k := newTestStore(t)
	var entries []wal.Entry
	for i := range uint64(60) {
		entries = append(entries, wal.Entry{Index: i + 1, Term: 3})
	}
	if err := k.log.Log.Append(wal.HardState{Term: 3, Commit: 60}, entries); err != nil {
		t.Fatal(err)
	}
	if err := k.Receive(77, headOf(t, 50, 0), strings.NewReader("whole")); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ applied, base uint64 }{{40, 0}, {50, 50}} {
		if err := truncate(k.log.Log, 1, tt.applied); err != nil {
			t.Fatal(err)
		}
		if base, _ := k.log.Log.Bounds(); base != tt.base {
			t.Errorf("with %d applied, the log starts after entry %d, want %d", tt.applied, base, tt.base)
		}
	}
}

func FuzzTransferHead(f *testing.F) {
	f.Add([]byte{0, 0, 0, 0, 0, 0, 0, 1, 'm'})
	f.Add([]byte{0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		if h, err := ReadHead(bytes.NewReader(b)); err == nil && len(h.meta) > len(b) {
			t.Error("the metadata is longer than the input")
		}
	})
}

// A local snapshot and a partial transfer of the same index use the same temporary file name.
func TestLocalSnapshotDropsPartialWithSameID(t *testing.T) {
	k := newTestStore(t)
	state := make([]byte, 1000)
	_ = k.Receive(77, headOf(t, 50, 0), brokenAfter(state[:500]))
	failed := errors.New("the state is gone")
	own := capture{Position: Position{Index: 50, Term: 3}, members: &membership.State{Conf: &pb.ConfState{}}, state: writesNothing{failed}}
	if err := k.write(t.Context(), own); !errors.Is(err, failed) {
		t.Fatal(err)
	}
	if err := k.Receive(77, headOf(t, 50, 500), bytes.NewReader(state[500:])); !errors.Is(err, ErrNoPart) {
		t.Errorf("resumed transfer: got %v, want ErrNoPart", err)
	}
	if err := k.Receive(77, headOf(t, 50, 0), bytes.NewReader(state)); err != nil {
		t.Errorf("restarted transfer: %v", err)
	}
}

// A transfer can stall for as long as the network does. A local snapshot waits for it without blocking on a mutex,
// which would stop the clock of a simulation and ignore a shutdown.
func TestLocalSnapshotWaitsForATransfer(t *testing.T) {
	for name, tt := range map[string]struct {
		timeout, wantWait time.Duration
		wantFiles         int
		wantDiscarded     bool
	}{
		"the transfer finishes": {timeout: time.Hour, wantWait: time.Minute, wantFiles: 2},
		"the server stops":      {timeout: time.Second, wantWait: time.Second, wantFiles: 1, wantDiscarded: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				k := newTestStore(t)
				stream, sender := io.Pipe()
				time.AfterFunc(time.Minute, func() { sender.Close() })
				received := make(chan error)
				go func() { received <- k.Receive(77, headOf(t, 50, 0), stream) }()
				synctest.Wait()

				ctx, cancel := context.WithTimeout(t.Context(), tt.timeout)
				defer cancel()
				start := time.Now()
				state := &discardableState{Reader: strings.NewReader("state")}
				own := capture{Position: Position{Index: 40, Term: 3}, members: noMembers(), state: state}
				if err := k.Turn(ctx, own); err != nil {
					t.Error(err)
				}
				if waited := time.Since(start); waited != tt.wantWait {
					t.Errorf("waited for %v, want %v", waited, tt.wantWait)
				}
				if state.discarded != tt.wantDiscarded {
					t.Errorf("the state was discarded: %v, want %v", state.discarded, tt.wantDiscarded)
				}
				if err := <-received; err != nil {
					t.Error(err)
				}
				if files := k.files(t); len(files) != tt.wantFiles {
					t.Errorf("files %q, want %d", files, tt.wantFiles)
				}
			})
		})
	}
}

type discardableState struct {
	*strings.Reader
	discarded bool
}

func (s *discardableState) Discard() { s.discarded = true }

type writesNothing struct{ err error }

func (w writesNothing) WriteTo(io.Writer) (int64, error) { return 0, w.err }

func noMembers() *membership.State { return &membership.State{Conf: &pb.ConfState{}} }
