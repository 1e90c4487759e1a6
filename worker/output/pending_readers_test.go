package output

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/task/array"
)

func TestPendingReaders(t *testing.T) {
	second := func(n int) time.Time { return at(1000 * n) }
	tests := []struct {
		name string
		do   func(*pendingReaders)
		at   int // seconds
		want bool
	}{
		{"nothing was printed", func(*pendingReaders) {}, 0, false},
		{"reader is expected", func(d *pendingReaders) { d.expect("a", second(0)) }, 14, true},
		{"no reader arrived", func(d *pendingReaders) { d.expect("a", second(0)) }, 15, false},
		{"read", func(d *pendingReaders) {
			d.expect("a", second(0))
			d.begin("a")(true, second(1))
		}, 2, false},
		{"read while it ran", func(d *pendingReaders) {
			d.begin("a")(true, second(0))
			d.expect("a", second(1))
		}, 2, false},
		{"read was interrupted", func(d *pendingReaders) {
			d.expect("a", second(0))
			d.begin("a")(false, second(20))
		}, 34, true},
		{"outputs are read sequentially", func(d *pendingReaders) {
			d.expect("a", second(0))
			d.expect("b", second(0))
			end := d.begin("a")
			d.wanted(second(100))
			end(true, second(101))
		}, 110, true},
		{"reading", func(d *pendingReaders) { d.begin("a") }, 10_000, true},
		{"elements, read as they ended", func(d *pendingReaders) {
			d.expectElements("a", []array.Range{{First: 0, Last: 9}}, second(0))
			d.beginElements("a", array.Range{First: 0, Last: 5}, second(1))(true, second(1))
			d.expectElements("a", []array.Range{{First: 10, Last: 12}, {First: 15, Last: 15}}, second(2))
			d.beginElements("a", array.Range{First: 6, Last: 20}, second(3))(true, second(3))
		}, 4, false},
		{"elements on both sides of those read", func(d *pendingReaders) {
			d.expectElements("a", []array.Range{{First: 0, Last: 9}}, second(0))
			d.beginElements("a", array.Range{First: 1, Last: 8}, second(1))(true, second(1))
			d.beginElements("a", array.Range{First: 0, Last: 0}, second(2))(true, second(2))
		}, 3, true},
		{"elements that ended while others were read", func(d *pendingReaders) {
			end := d.beginElements("a", array.Range{First: 0, Last: 9}, second(0))
			d.expectElements("a", []array.Range{{First: 0, Last: 9}}, second(1))
			end(true, second(2))
		}, 3, true},
		{"elements of another array were read", func(d *pendingReaders) {
			d.expectElements("a", []array.Range{{First: 0, Last: 9}}, second(0))
			d.beginElements("b", array.Range{First: 0, Last: 9}, second(1))(true, second(1))
		}, 2, true},
		{"no reader arrived for elements", func(d *pendingReaders) {
			d.expectElements("a", []array.Range{{First: 0, Last: 9}}, second(0))
		}, 15, false},
		{"expires while other outputs are read", func(d *pendingReaders) {
			d.expect("a", second(0))
			d.begin("b")(true, second(599))
		}, 600, false},
	}
	for _, tt := range tests {
		var d pendingReaders
		tt.do(&d)
		if got := d.wanted(second(tt.at)); got != tt.want {
			t.Errorf("%s: wanted = %v after %d s", tt.name, got, tt.at)
		}
	}
}
