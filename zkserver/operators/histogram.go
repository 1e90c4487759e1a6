package operators

import (
	"math"
	"math/bits"
	"sync/atomic"
	"time"
)

// A Histogram records durations without locking. [Histogram.Add] costs two atomic additions and two
// loads, which is cheap enough for every request. The zero value is empty.
//
// Buckets are in microseconds, with four buckets per power of two, so a quantile's error is at most
// 12.5%. HdrHistogram is not used because it needs a lock, which doubles the time per sample. It
// also takes over three times the memory for the same error. See BenchmarkHistogram.
type Histogram struct {
	counts [histogramBuckets]atomic.Int64
	sum    atomic.Int64 // ns
	max    atomic.Int64 // ns
	min    atomic.Int64 // in ns, stored plus 1 so that 0 means no samples
	_      [40]byte     // padding against false sharing with the next histogram
}

// histogramBuckets is enough for durations of over two minutes. Longer durations fall into the last
// bucket.
const histogramBuckets = 108

// Add records one duration.
func (h *Histogram) Add(d time.Duration) { h.AddN(d, 1) }

// AddN records a duration n times.
func (h *Histogram) AddN(d time.Duration, n int) {
	d = max(d, 0)
	h.counts[bucketOf(d)].Add(int64(n))
	h.sum.Add(int64(d) * int64(n))
	for old := h.max.Load(); int64(d) > old && !h.max.CompareAndSwap(old, int64(d)); {
		old = h.max.Load()
	}
	for old := h.min.Load(); (old == 0 || int64(d) < old-1) && !h.min.CompareAndSwap(old, int64(d)+1); {
		old = h.min.Load()
	}
}

func bucketOf(d time.Duration) int {
	v := uint64(d / time.Microsecond)
	if v < 4 {
		return int(v)
	}
	exp := bits.Len64(v) - 1
	return min((exp-1)*4+int(v>>(exp-2))&3, histogramBuckets-1)
}

// bucketStart returns the lower bound of bucket i, in microseconds.
func bucketStart(i int) float64 {
	if i < 4 {
		return float64(i)
	}
	return math.Ldexp(float64(4+i%4), i/4-1)
}

// Summary returns the histogram's statistics, in milliseconds.
func (h *Histogram) Summary() Summary { return summarize(h) }

// reset empties the histogram. Concurrent samples may be partly lost.
func (h *Histogram) reset() {
	for i := range h.counts {
		h.counts[i].Store(0)
	}
	h.sum.Store(0)
	h.max.Store(0)
	h.min.Store(0)
}

// quantiles lists every quantile that the "mntr" command or the Prometheus endpoint reports.
var quantiles = []float64{0.5, 0.9, 0.95, 0.99, 0.999}

// summarize merges histograms and returns their statistics, in milliseconds.
func summarize(all ...*Histogram) Summary {
	var counts [histogramBuckets]int64
	var s Summary
	least, total := int64(math.MaxInt64), int64(0)
	for _, h := range all {
		for i := range counts {
			n := h.counts[i].Load()
			counts[i] += n
			total += n
		}
		s.Sum += float64(h.sum.Load()) / 1e6
		s.Max = max(s.Max, float64(h.max.Load())/1e6)
		if v := h.min.Load(); v > 0 {
			least = min(least, v-1)
		}
	}
	s.Count = float64(total)
	if total > 0 && least < math.MaxInt64 {
		s.Min = float64(least) / 1e6
	}
	for _, part := range quantiles {
		s.Quantiles = append(s.Quantiles, Quantile{Part: part, Value: quantile(&counts, total, part, s.Min, s.Max)})
	}
	return s
}

// quantile returns the midpoint, in milliseconds, of the bucket that contains the given quantile.
// The result is clamped to the observed minimum and maximum.
func quantile(counts *[histogramBuckets]int64, total int64, part, least, most float64) float64 {
	rank := int64(math.Ceil(part * float64(total)))
	for i, n := range counts {
		if rank -= n; n > 0 && rank <= 0 {
			middle := (bucketStart(i) + bucketStart(i+1)) / 2 / 1e3
			return min(max(middle, least), most)
		}
	}
	return 0
}
