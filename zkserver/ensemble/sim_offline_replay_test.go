package ensemble

import (
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
)

// All members may stop at any moment. In any majority, replaying the most up-to-date log must yield
// every acknowledged command.
func TestLongReplayOfLatestLogHasAcknowledgedCommands(t *testing.T) {
	skipIfShort(t)
	for seed := range uint64(35) {
		p := profileOf(seed)
		cryptotest.SetGlobalRandom(t, seed)
		synctest.Test(t, func(t *testing.T) {
			s := newSim(t, seed, p, zerolog.Nop())
			for _, m := range s.members {
				m.boot()
			}
			s.after(s.upTo(2*p.faults), s.faults)
			for s.now() < p.length && s.err == nil {
				s.pass(s.upTo(200 * time.Millisecond))
				s.checkReplays()
			}
			s.heal()
			s.checkReplays()
			if s.err != nil {
				t.Errorf("seed %d: %v", seed, s.err)
			}
		})
	}
}

// A replayed value is the result of replaying one member's directory.
type replayed struct {
	number int
	end    LogEnd
	lacks  bool // some acknowledged commands are missing
}

// checkReplays replays a copy of each member's disk.
func (s *sim) checkReplays() {
	var all []replayed
	for _, m := range s.members {
		if m.node == nil || !m.node.inEnsemble() || m.disk.Used() == 0 { // the member has no log yet
			continue
		}
		machine := &replayedMachine{history: s.check.history}
		cfg := Config{Dir: "/data", FS: m.disk.Clone(), Machine: machine, SegmentBytes: 16 << 10}
		_, err := Replay(s.t.Context(), cfg)
		if err != nil && strings.HasSuffix(err.Error(), "start it once") {
			continue
		}
		end, unread := ReadLogEnd(cfg)
		if err := errors.Join(err, unread); err != nil {
			s.fail("member %d: %v", m.number, err)
		}
		all = append(all, replayed{m.number, end, machine.count < len(s.check.history)})
	}
	if s.profile.changes > 0 || len(all) < len(s.members) { // the set of voters is not known
		return
	}
	slices.SortFunc(all, func(a, b replayed) int {
		return cmp.Or(cmp.Compare(a.end.Term, b.end.Term), cmp.Compare(a.end.Index, b.end.Index))
	})
	for _, r := range all[len(all)/2:] { // each log in the upper half is the most up-to-date log of some majority
		if r.lacks {
			s.fail("the directory of member %d lacks some of %d commands: %+v", r.number, len(s.check.history), all)
		}
	}
}

// A replayedMachine counts how many applied commands match the expected history, up to the first
// mismatch.
type replayedMachine struct {
	history []simCommand
	count   int
	differs bool
}

func (m *replayedMachine) Apply(b Batch) {
	for _, c := range b.Commands {
		cmd := simCommand{binary.BigEndian.Uint64(c.Data), binary.BigEndian.Uint64(c.Data[8:])}
		if m.differs = m.differs || m.count >= len(m.history) || m.history[m.count] != cmd; !m.differs {
			m.count++
		}
	}
}

// Capture returns nil, because Replay takes no snapshots.
func (m *replayedMachine) Capture() io.WriterTo { return nil }

// Restore reads the count that a simMachine has captured.
func (m *replayedMachine) Restore(r io.Reader) error {
	var count uint64
	err := binary.Read(r, binary.BigEndian, &count)
	m.count = int(count)
	return err
}
