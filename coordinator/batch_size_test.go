package coordinator

import "testing"

// A spec can be 512 KiB. A batch of 128 such specs would occupy a slow connection for longer than
// the session timeout.
func TestBatchShrinksForLargeZnodes(t *testing.T) {
	var p batchSizer
	small, large := Got{Bytes: make([]byte, 100)}, Got{Bytes: make([]byte, 500<<10)}
	for i, step := range []struct {
		last Got
		want int // batch size before this step
	}{{small, 4}, {small, 8}, {small, 16}, {large, 32}, {large, 2}, {small, 2}, {small, 4}, {small, 8}} {
		n := p.next()
		if n != step.want {
			t.Errorf("step %d: batch size = %d, want %d", i, n, step.want)
		}
		all := make([]Got, n)
		all[n-1] = step.last
		p.observe(all)
	}
	before := p.next()
	if p.observe([]Got{small}); p.next() != before {
		t.Errorf("batch size after one small znode = %d, want %d", p.next(), before)
	}
}
