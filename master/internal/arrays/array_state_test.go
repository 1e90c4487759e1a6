package arrays

import (
	"runtime"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// run completes an array in which every third element fails. It assigns 16 ranges at a time, and
// saves after each batch. It returns the number of writes and their total size.
func run(tb testing.TB, count int) (a *Array, writes, bytes int) {
	now := time.Unix(1_800_000_000, 0)
	a, err := New(task.Spec{Array: &task.Array{Count: count}}, Found{ResultsLast: -1}, now)
	if err != nil {
		tb.Fatal(err)
	}
	for n := 0; !a.IsIdle(); {
		var parts []Part
		for range 16 {
			next, ok := a.Next(array.MaxUnit, 16)
			if !ok {
				break
			}
			var letters array.Letters
			for i := next.First; i <= next.Last; i++ {
				letters = letters.Add([]array.Letter{array.Done, array.Done, array.Failed}[i%3], 1)
			}
			n++
			parts = append(parts, Part{Name: task.Seq(n).Name("part-"), Part: array.Part{
				Spans: []array.Span{{First: next.First, Letters: letters}}, Took: task.Duration(next.Len()) * task.Duration(100*time.Microsecond),
			}})
		}
		a.Reported(parts)
		now = now.Add(saveEvery)
		for w := a.Write(now); w != nil; w = a.Write(now) {
			writes++
			for _, b := range append(w.Blocks, w.Counts) {
				bytes += len(b.Data)
			}
			a.Written(now)
			now = now.Add(saveEvery)
		}
	}
	return a, writes, bytes
}

func TestAMillionElementsAreFewBytes(t *testing.T) {
	used := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	before := used()
	a, writes, bytes := run(t, 1_000_000)
	grown := int64(used() - before)
	t.Logf("1,000,000 elements: %d KB in the master, %d writes of %d KB all together", grown>>10, writes, bytes>>10)
	if grown > 2<<20 {
		t.Errorf("the master grew by %d bytes", grown)
	}
	if c := a.Counts(); c.Left > 0 || c.Failed != 333_333 {
		t.Errorf("counts = %+v", c)
	}
}

func BenchmarkElements(b *testing.B) {
	for _, size := range []struct {
		name  string
		count int
	}{{"10,000", 10_000}, {"1,000,000", 1_000_000}, {"10,000,000", 10_000_000}} {
		b.Run(size.name, func(b *testing.B) {
			for b.Loop() {
				run(b, size.count)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(size.count), "ns/element")
		})
	}
}

// An element is taken for its late result only once, only for its last attempt, and never together with others.
func TestTakeLost(t *testing.T) {
	for _, blameless := range []bool{false, true} {
		a, err := New(task.Spec{Array: &task.Array{Count: 1}}, Found{ResultsLast: -1}, time.Unix(1_800_000_000, 0))
		if err != nil {
			t.Fatal(err)
		}
		next, _ := a.Next(1, 1)
		if _, ok := a.TakeLost(0, 1); ok {
			t.Error("an assigned element was taken")
		}
		a.Died(Loss{Unit: next.Range, Owed: array.Owed{Begun: 1}, Blameless: blameless, MaxLost: 3})
		a.Returned(next.Range)
		for _, claim := range [][2]int{{-1, 1}, {1, 1}, {0, 2}} {
			if _, ok := a.TakeLost(claim[0], claim[1]); ok {
				t.Errorf("attempt %d of element %d was taken", claim[1], claim[0])
			}
		}
		if got, ok := a.TakeLost(0, 1); !ok || got.Range != next.Range {
			t.Errorf("blameless=%v: TakeLost = %+v, %v; want the lost element", blameless, got, ok)
		}
		if _, again := a.TakeLost(0, 1); again || a.HasNext() {
			t.Errorf("blameless=%v: the element can be assigned twice", blameless)
		}
	}
}
