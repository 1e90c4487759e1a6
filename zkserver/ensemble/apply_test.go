package ensemble

import (
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/rs/zerolog"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/ensemble/internal/commands"
	"github.com/mwqueue/mw/zkserver/ensemble/internal/snapshot"
)

// A recorder is a machine that records its batches.
type recorder struct{ batches []Batch }

func (r *recorder) Apply(b Batch)           { r.batches = append(r.batches, b) }
func (r *recorder) Capture() io.WriterTo    { return nil }
func (r *recorder) Restore(io.Reader) error { return nil }

func newApplier(m Machine) *applier {
	return &applier{
		machine: m, backlog: newBacklog(1000), roster: newRoster(Config{}), log: zerolog.Nop(), ready: make(chan struct{}), startTerm: 4,
		listVersion: func() string { return "" },
		snapshots:   snapshot.NewStore(nil, newRoster(Config{}).get, 1<<40, 1<<40, zerolog.Nop()),
		Position:    snapshot.Position{Index: 10, Term: 4, Time: 100},
	}
}

func entry(index, term uint64, data []byte) *pb.Entry {
	return &pb.Entry{Index: &index, Term: &term, Data: data}
}

// A batch that was proposed in one term and logged in another is skipped. The machine receives the
// first entry of each term, and time never decreases.
func TestApplyFollowsTheRulesOfTheLog(t *testing.T) {
	m := &recorder{}
	a := newApplier(m)
	one := []Command{{Origin: 1, Seq: 1, Data: []byte("one")}}
	for _, e := range []*pb.Entry{
		entry(11, 4, commands.EncodeBatch(4, 90, one)), // earlier than the snapshot's time
		entry(12, 5, nil), // a new leader
		entry(13, 5, commands.EncodeBatch(4, 500, one)), // proposed by the old leader
		entry(14, 5, commands.EncodeBatch(5, 95, one)),  // the new leader's clock is behind
		entry(15, 5, commands.EncodeBatch(5, 120, one)),
	} {
		if err := a.apply(e); err != nil {
			t.Fatal(err)
		}
	}
	want := []Batch{
		{Index: 11, Term: 4, Time: 100, Version: 1, Commands: one},
		{Index: 12, Term: 5, Time: 100, Version: 1},
		{Index: 14, Term: 5, Time: 100, Version: 1, Commands: one},
		{Index: 15, Term: 5, Time: 120, Version: 1, Commands: one},
	}
	if diff := cmp.Diff(want, m.batches, cmpopts.IgnoreUnexported(Batch{})); diff != "" {
		t.Error(diff)
	}
	if got, want := a.Position, (snapshot.Position{Index: 15, Term: 5, Time: 120}); got != want {
		t.Errorf("position = %+v, want %+v", got, want)
	}
}

func TestReadyAtTheFirstEntryOfANewTerm(t *testing.T) {
	a := newApplier(&recorder{})
	isReady := func() bool {
		select {
		case <-a.ready:
			return true
		default:
			return false
		}
	}
	if err := a.apply(entry(11, 4, nil)); err != nil || isReady() {
		t.Errorf("ready after an entry of the old term, %v", err)
	}
	if err := a.apply(entry(12, 6, nil)); err != nil || !isReady() {
		t.Errorf("not ready after an entry of a new term, %v", err)
	}
}

func TestUnknownEntriesStopTheMember(t *testing.T) {
	conf := entry(11, 4, nil)
	conf.Type = pb.EntryConfChangeV2.Enum()
	conf.Data = []byte("garbage")
	for _, e := range []*pb.Entry{conf, entry(11, 4, []byte("garbage")), entry(11, 4, make([]byte, 30))} {
		if err := newApplier(&recorder{}).apply(e); err == nil || strings.Contains(err.Error(), "\n") {
			t.Errorf("%v was applied, %v", e, err)
		}
	}
}
