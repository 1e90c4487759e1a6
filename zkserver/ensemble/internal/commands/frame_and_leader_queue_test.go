package commands

import (
	"bytes"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func commandsOf(origin uint64, sizes ...int) []Command {
	var commands []Command
	for i, size := range sizes {
		commands = append(commands, Command{Origin: origin, Seq: uint64(i), Data: bytes.Repeat([]byte{byte(i)}, size)})
	}
	return commands
}

func TestForwardRoundTrip(t *testing.T) {
	want := Frame{Term: 1<<64 - 1, Origin: 7, Number: 300, Commands: commandsOf(7, 0, 1, 3000)}
	b := encodeFrame(want.Term, want.Origin, want.Number, want.Commands)
	got, err := DecodeFrame(b)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(Frame{})); diff != "" {
		t.Error(diff)
	}
	for n := 1; n < len(b); n++ {
		if _, err := DecodeFrame(b[:n]); err == nil {
			t.Errorf("%d of %d bytes were decoded", n, len(b))
		}
	}
	if _, err := DecodeFrame(append(b, 0)); err == nil {
		t.Error("trailing bytes were accepted")
	}
}

func FuzzForward(f *testing.F) {
	f.Add(encodeFrame(1, 2, 3, commandsOf(2, 1, 2)))
	f.Add(AppendHeader(nil, FrameAccepted, 1, 2, 3))
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) == 0 {
			return
		}
		got, err := DecodeFrame(b)
		if err != nil || b[0] == FrameAccepted {
			return
		}
		again, err := DecodeFrame(encodeFrame(got.Term, got.Origin, got.Number, got.Commands))
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(got, again, cmp.AllowUnexported(Frame{})); diff != "" {
			t.Error(diff)
		}
	})
}

// Each command is accepted once and in order, even if frames are lost, duplicated or reordered.
func TestIntakeAcceptsCommandsOnceAndInOrder(t *testing.T) {
	var in Intake
	in.Begin(5)
	all := commandsOf(1, 1, 1, 1, 1, 1)
	of := func(from, to int) Frame {
		return Frame{Term: 5, Origin: 1, Number: uint64(from), Commands: all[from:to]}
	}
	for _, step := range []struct {
		f    Frame
		next uint64
	}{
		{of(2, 4), 0}, // the previous frame has not arrived
		{of(0, 2), 2},
		{of(0, 2), 2}, // duplicate
		{of(2, 4), 4},
		{of(4, 5), 5},
		{of(2, 4), 5},
	} {
		if got, _ := in.Take(1, step.f); got != step.next {
			t.Errorf("%d to %d: next is %d, want %d", step.f.Number, step.f.Number+uint64(len(step.f.Commands)), got, step.next)
		}
	}
	if diff := cmp.Diff(all, in.commands); diff != "" {
		t.Error(diff)
	}
	in.Drop(3)
	if in.bytes != size(all[3:]) {
		t.Errorf("%d bytes are left", in.bytes)
	}
	in.Begin(6)
	if next, refused := in.Take(1, of(4, 5)); next != 0 || !refused || len(in.commands) != 0 {
		t.Error("a new term did not reset the intake")
	}
}

func TestIntakeIsBounded(t *testing.T) {
	var in Intake
	big := commandsOf(1, intakeBytes-1000)
	in.Take(1, Frame{Origin: 1, Commands: big})
	if next, refused := in.Take(1, Frame{Origin: 2, Commands: commandsOf(2, 2000)}); next != 0 || !refused {
		t.Error("a full intake accepted a frame")
	}
	in.Drop(1)
	if next, refused := in.Take(1, Frame{Origin: 2, Commands: commandsOf(2, 2000)}); next != 1 || refused {
		t.Error("an empty intake rejected a frame")
	}
	for origin := range uint64(10 * maxOrigins) {
		in.Take(1, Frame{Origin: origin, Number: 1})
	}
	if len(in.senders) > maxOrigins {
		t.Errorf("%d senders are remembered", len(in.senders))
	}
}

// Regression test: frequent restarts of one member evicted the state of another member that had
// forwarded only once. That member was stuck for the rest of the term, and a duplicate of its first
// frame was accepted.
func TestRestartsDoNotEvictOtherMembers(t *testing.T) {
	var in Intake
	in.Begin(5)
	all := commandsOf(1000, 1, 1)
	first := Frame{Term: 5, Origin: 1000, Commands: all[:1]}
	in.Take(2, first)
	for origin := range uint64(300) {
		in.Take(3, Frame{Term: 5, Origin: origin, Commands: commandsOf(origin, 1)})
	}
	had := len(in.commands)
	if in.Take(2, first); len(in.commands) != had {
		t.Error("a command was accepted twice in one term")
	}
	if next, refused := in.Take(2, Frame{Term: 5, Origin: 1000, Number: 1, Commands: all[1:]}); next != 2 || refused {
		t.Errorf("got next %d, refused %v, want 2, false", next, refused)
	}
}

// The leader's commands and forwarded commands must not starve each other, and no batch may exceed
// the size limit.
func TestBatchesMixOwnAndForwarded(t *testing.T) {
	const limit = 10_000
	for _, own := range [][]Command{commandsOf(1, 20_000), commandsOf(1, 9000, 9000), commandsOf(1, 100, 100)} {
		for _, others := range [][]Command{commandsOf(2, 20_000), commandsOf(2, 9000, 9000), commandsOf(2, 100, 100)} {
			var in Intake
			in.Take(1, Frame{Origin: 2, Commands: others})
			mine, ours, theirs := own, 0, 0
			for range 2 {
				m := in.Merge(func(limit int) []Command { return mine[:Cut(mine, limit)] }, limit)
				if size(m.Commands) > limit && len(m.Commands) > 1 {
					t.Errorf("a batch of %d commands has %d bytes", len(m.Commands), size(m.Commands))
				}
				if m.Own+m.Others != len(m.Commands) {
					t.Errorf("%d and %d make %d", m.Own, m.Others, len(m.Commands))
				}
				mine = mine[m.Own:]
				in.Drop(m.Others)
				ours, theirs = ours+m.Own, theirs+m.Others
			}
			if ours == 0 || theirs == 0 {
				t.Errorf("two batches have %d of our own and %d forwarded", ours, theirs)
			}
		}
	}
}
