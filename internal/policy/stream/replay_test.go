package stream

import (
	"strconv"
	"strings"
	"testing"
)

// runAttempt appends the items of one attempt of a function's run to a head.
func runAttempt(h *Head, number int, origin string, function func(*Replay)) {
	part := Part{Attempt: number}
	earlier, _ := h.Emitted(origin)
	r := NewReplay(origin, earlier, func(e Emission) { part.Items = append(part.Items, e) })
	function(r)
	r.End()
	h.Append(Request{"w", int64(number)}, []Part{part})
	*h = ParseHead(h.Encode())
}

func TestNextRunHasItsOwnItemsAndSteps(t *testing.T) {
	var h Head
	runAttempt(&h, 1, "o", func(r *Replay) {
		r.Emit(value("1"))
		r.Emit(Emission{Value: []byte("2"), Step: "s", Try: 1})
	})
	runAttempt(&h, 2, "p", func(r *Replay) {
		r.EndStep("s", 1)
		r.Emit(value("1"))
	})
	if got := describe(0, h.Block); got != "1=1 1s1=2 2=1" {
		t.Error(got)
	}
}

func TestRestartOfALongReplayHasAGap(t *testing.T) {
	var sent []Emission
	r := NewReplay("o", Emitted{Count: 20, Digest: "other"}, func(e Emission) { sent = append(sent, e) })
	for range 20 {
		r.Emit(value(strconv.Quote(strings.Repeat("x", 60_000))))
	}
	if len(sent) != 10 || !sent[0].isRestart() || !sent[1].Gap || sent[9].N != 20 {
		t.Errorf("got %d items, want a restart, a gap and the last 8 values", len(sent))
	}
}

// The other libraries compute the same digest.
func TestDigest(t *testing.T) {
	var d Digest
	d.Add([]byte(`"a"`))
	d.Add(nil)
	if got := d.Emitted(); got.Count != 2 || got.Digest != "4686fe3e6c22d1bc" {
		t.Errorf("got %+v", got)
	}
}
