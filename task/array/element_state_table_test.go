package array

import (
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/mwqueue/mw/task"
	"pgregory.net/rapid"
)

// letterGen generates any valid letter.
var letterGen = rapid.Custom(func(t *rapid.T) Letter {
	return Letter(precedence[rapid.IntRange(0, len(precedence)-1).Draw(t, "letter")])
})

// drawSpan generates a [Span] near the boundary between two blocks.
func drawSpan(t *rapid.T) Span {
	s := Span{First: BlockLen - 20 + rapid.IntRange(0, 40).Draw(t, "first")}
	for range rapid.IntRange(1, 5).Draw(t, "runs") {
		s.Letters = s.Letters.Add(letterGen.Draw(t, "letter"), rapid.IntRange(1, 12).Draw(t, "n"))
	}
	return s
}

func TestPartsFoldInAnyOrderAndTwice(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const count = BlockLen + 15
		parts := make([]Part, rapid.IntRange(1, 6).Draw(t, "parts"))
		want := make([]Letter, count)
		for i := range want {
			want[i] = Waiting
		}
		for i := range parts {
			parts[i].Spans = []Span{drawSpan(t), drawSpan(t)}
			for _, s := range parts[i].Spans {
				position := s.First
				for l, n := range s.Letters.All() {
					for ; n > 0; n-- {
						if position < count && ranks[l] > ranks[want[position]] {
							want[position] = l
						}
						position++
					}
				}
			}
		}
		again := append(slices.Clone(parts), parts[rapid.IntRange(0, len(parts)-1).Draw(t, "twice")])
		p := NewProgress(count)
		for _, part := range rapid.Permutation(again).Draw(t, "order") {
			p.Fold(part)
		}
		stored := NewProgress(count)
		if err := stored.Load(1, p.Block(1)); err != nil {
			t.Fatal(err)
		}
		for i := BlockLen - 30; i < count; i++ {
			if p.At(i) != want[i] || i >= BlockLen && stored.At(i) != want[i] {
				t.Fatalf("element %d = %c, stored as %c, want %c", i, p.At(i), stored.At(i), want[i])
			}
		}
		var failed []int
		for r := range p.Ranges(BlockLen-5, Letter.Failure) {
			for i := r.First; i <= r.Last; i++ {
				failed = append(failed, i)
			}
		}
		for i := BlockLen - 5; i < count; i++ {
			if want[i].Failure() != slices.Contains(failed, i) {
				t.Fatalf("failed = %v, element %d has %c", failed, i, want[i])
			}
		}
	})
}

// Under any sequence of Take, Hold and Release, no element is taken twice and no available element
// is skipped.
func TestEachElementIsTakenOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const count = 40
		p, free := NewProgress(count), make([]bool, count)
		for i := range free {
			free[i] = true
		}
		within := func() Range {
			first := rapid.IntRange(0, count-1).Draw(t, "first")
			return Range{first, rapid.IntRange(first, count-1).Draw(t, "last")}
		}
		t.Repeat(map[string]func(*rapid.T){
			"take": func(t *rapid.T) {
				most := rapid.IntRange(1, 10).Draw(t, "most")
				r, letters, ok := p.Take(most)
				if first := slices.Index(free, true); ok != (first >= 0) || ok && r.First != first {
					t.Fatalf("Take = %v, %v; the first available element is %d", r, ok, first)
				}
				if !ok {
					return
				}
				got := 0
				for i := r.First; i <= r.Last; i++ {
					if free[i] {
						got++
					} else if !p.At(i).Ended() {
						t.Fatalf("Take = %v, but element %d was already taken", r, i)
					}
					free[i] = false
				}
				if got > most || letters != nil && letters.Len() != r.Len() {
					t.Fatalf("took %d elements, at most %d, with letters %q", got, most, letters)
				}
			},
			"hold": func(t *rapid.T) {
				r := within()
				p.Hold(r)
				for i := r.First; i <= r.Last; i++ {
					free[i] = false
				}
			},
			"release": func(t *rapid.T) {
				r := within()
				p.Release(r)
				for i := r.First; i <= r.Last; i++ {
					free[i] = !p.At(i).Ended()
				}
			},
			"end": func(t *rapid.T) {
				r, l := within(), letterGen.Draw(t, "as")
				p.Join(r.First, Letters(nil).Add(l, r.Len()))
				for i := r.First; i <= r.Last; i++ {
					free[i] = free[i] && !p.At(i).Ended()
				}
			},
			"write": func(*rapid.T) { p.Block(0) },
			"": func(t *rapid.T) {
				n := 0
				for _, is := range free {
					if is {
						n++
					}
				}
				if p.Free() != n {
					t.Fatalf("Free = %d, want %d", p.Free(), n)
				}
			},
		})
	})
}

func TestCountsAndStatus(t *testing.T) {
	tests := []struct {
		letters string
		want    Counts
		status  task.Status
	}{
		{"5d", Counts{Done: 5}, task.StatusDone},
		{"2d-.A", Counts{Done: 2, Left: 2}, ""},
		{"2dcft", Counts{Done: 2, Cancelled: 1, Failed: 1, TimedOut: 1}, task.StatusFailed},
		{"3dcs", Counts{Done: 3, Cancelled: 1, Skipped: 1}, task.StatusCancelled},
		{"3d2s", Counts{Done: 3, Skipped: 2}, task.StatusSkipped},
		{"2dxle", Counts{Done: 2, Dead: 1, Lost: 1, Expired: 1}, task.StatusFailed},
	}
	for _, tt := range tests {
		p := NewProgress(5)
		if err := p.Load(0, []byte(tt.letters)); err != nil {
			t.Fatal(err)
		}
		got := p.Counts()
		if diff := cmp.Diff(tt.want, got); diff != "" || got.Status() != tt.status {
			t.Errorf("%s: status %q, want %q\n%s", tt.letters, got.Status(), tt.status, diff)
		}
		if diff := cmp.Diff(got, ParseCounts(got.Encode())); diff != "" {
			t.Errorf("%s: counts do not round-trip:\n%s", tt.letters, diff)
		}
	}
}

func TestLoadRejectsMalformedBlocks(t *testing.T) {
	for _, text := range []string{"", "4d", "6d", "5d?", "5q", "0d5d", "99999999999999999999d", "5\xe4"} {
		if err := NewProgress(5).Load(0, []byte(text)); err == nil {
			t.Errorf("Load accepted %q for 5 elements", text)
		}
	}
}

// randomProgress returns a Progress whose states are drawn at random from the given letters.
func randomProgress(count int, letters string) *Progress {
	random, p := rand.New(rand.NewPCG(1, 2)), NewProgress(count)
	for i := range count {
		p.Join(i, Letters{letters[random.IntN(len(letters))]})
	}
	return p
}

// The states of a million elements may take at most 2 MiB in ZooKeeper and 50 MB of the master's
// memory.
func TestProgressIsSmall(t *testing.T) {
	tests := []struct {
		name, letters string
		most          int // maximum bytes in ZooKeeper for 1,000,000 elements
	}{
		{"all done", "d", 1 << 10},
		{"every second failed at random", "df", 180 << 10},
		{"anything", precedence, 900 << 10},
	}
	for _, tt := range tests {
		p, size, memory := randomProgress(BlockLen, tt.letters), 0, 0
		size = 10 * len(p.Block(0))
		memory = 10 * 8 * len(p.blocks[0].words)
		t.Logf("%s: 1,000,000 elements take %d bytes in the tree, %d in memory", tt.name, size, memory)
		if size > tt.most || memory > 900_000 {
			t.Errorf("%s: 1,000,000 elements take %d bytes in the tree and %d in memory, want at most %d and 900000", tt.name, size, memory, tt.most)
		}
	}
}

func BenchmarkFold(b *testing.B) {
	for _, mix := range []string{"d", "df", precedence} {
		b.Run(mix, func(b *testing.B) {
			p := randomProgress(BlockLen, mix)
			part := Part{Spans: []Span{{First: 500, Letters: Letters(nil).Add(Done, 1000)}}}
			for b.Loop() {
				p.Fold(part)
			}
		})
	}
}

func BenchmarkBlock(b *testing.B) {
	for _, mix := range []string{"d", "df", precedence} {
		p := randomProgress(BlockLen, mix)
		data := p.Block(0)
		b.Run("encode/"+mix, func(b *testing.B) {
			for b.Loop() {
				p.Block(0)
			}
			b.ReportMetric(float64(len(data)), "bytes")
		})
		b.Run("decode/"+mix, func(b *testing.B) {
			for b.Loop() {
				if err := p.Load(0, data); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkTake assigns all 10,000,000 elements of an array.
func BenchmarkTake(b *testing.B) {
	for b.Loop() {
		p := NewProgress(task.MaxElements)
		for {
			if _, _, ok := p.Take(MaxUnit); !ok {
				break
			}
		}
		runtime.KeepAlive(p)
	}
}
