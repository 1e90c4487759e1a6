package task

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
)

func TestParseID(t *testing.T) {
	tests := []struct {
		in   string
		want ID
		seq  Seq
		bad  bool
	}{
		{in: "42", want: "task-0000000042", seq: 42},
		{in: "task-0000000042", want: "task-0000000042", seq: 42},
		{in: "2147483647", want: "task-2147483647", seq: 2147483647},
		{in: "task--2147483648", want: "task--2147483648", seq: 1 << 31}, // after the overflow
		{in: "2147483648", want: "task--2147483648", seq: 1 << 31},
		{in: "4294967295", want: "task--000000001", seq: 1<<32 - 1},
		{in: "-1", want: "task--000000001", seq: 1<<32 - 1},
		{in: "4294967296", bad: true},
		{in: "", bad: true},
		{in: "task-", bad: true},
		{in: "task-x", bad: true},
		{in: "99999999999", bad: true},
		{in: "task-1/status", bad: true},
		{in: "../master", bad: true},
	}
	for _, tt := range tests {
		t.Run(tt.in, func(t *testing.T) {
			id, err := ParseID(tt.in)
			if id != tt.want || (err != nil) != tt.bad {
				t.Fatalf("ParseID = %q, %v, want %q", id, err, tt.want)
			}
			if seq, ok := id.Seq(); !tt.bad && (seq != tt.seq || !ok) {
				t.Errorf("Seq = %d, %v, want %d", seq, ok, tt.seq)
			}
		})
	}
}

func TestCompareIDs(t *testing.T) {
	ids := []ID{"zebra", "task-0000000010", "task-10000000000", "apple", "task-0000000009", "task-2147483647", "task--2147483648"}
	slices.SortFunc(ids, CompareIDs)
	want := []ID{"task-0000000009", "task-0000000010", "task-2147483647", "task--2147483648", "apple", "task-10000000000", "zebra"}
	if !slices.Equal(ids, want) {
		t.Errorf("sorted = %q, want %q", ids, want)
	}
}

func TestIDShort(t *testing.T) {
	for id, want := range map[ID]string{"task-0000000042": "42", "task-0000000000": "0", "task--000000005": "4294967291", "other": "other"} {
		if got := id.Short(); got != want {
			t.Errorf("%s.Short() = %s, want %s", id, got, want)
		}
	}
}

func TestParseTaskSeq(t *testing.T) {
	tests := []struct {
		name string
		want Seq
		ok   bool
	}{
		{"task-0000000000", 0, true},
		{"task-0000000042", 42, true},
		{"task-2147483647", 1<<31 - 1, true},
		{"task--2147483648", 1 << 31, true}, // ZooKeeper's counter has overflowed
		{"task--000000001", 1<<32 - 1, true},
		{"task-2147483648", 0, false},
		{"task-42", 0, false}, // not ZooKeeper's format
		{"task-00000000042", 0, false},
		{"task-+000000042", 0, false},
		{"task-000000004x", 0, false},
		{"task--1", 0, false},
		{"job-0000000042", 0, false},
		{"", 0, false},
	}
	for _, tt := range tests {
		n, ok := ParseSeq(tt.name)
		if ok != tt.ok || ok && (n != tt.want || string(n.TaskID()) != tt.name) {
			t.Errorf("ParseSeq(%q) = %d, %v, %s", tt.name, n, ok, n.TaskID())
		}
	}
	if got := fmt.Sprint(Seq(7)); got != "0000000007" {
		t.Errorf("Seq(7) = %s", got)
	}
}

func TestNearRestoresHighestBit(t *testing.T) {
	for _, tt := range []struct{ n, near, want Seq }{
		{5, 0, 5}, {5, 1<<31 + 4, 1<<31 + 5}, {1<<31 + 5, 3, 5}, {1<<31 - 1, 1 << 31, 1<<31 - 1}, {0, 1<<31 - 1, 1 << 31}, {1 << 31, 1<<32 - 1, 0},
	} {
		if got := tt.n.Near(tt.near); got != tt.want {
			t.Errorf("%d near %d is %d, want %d", tt.n, tt.near, got, tt.want)
		}
	}
}

// stat holds the fields of a znode's Stat that count its children.
type stat struct {
	cversion int32
	children int
}

// statAfter returns a znode's stat after the given numbers of child creations and deletions.
func statAfter(creations uint32, deletions int) stat {
	return stat{cversion: int32(creations + uint32(deletions)), children: int(int32(creations)) - deletions}
}

func TestNextSeq(t *testing.T) {
	tests := []struct {
		stat stat
		near Seq
		want Seq
	}{
		{stat{}, 0, 0},
		{stat{cversion: 3, children: 3}, 2, 3},
		{stat{cversion: 5, children: 1}, 0, 3},
		{stat{cversion: 41, children: 41}, 5000, 41}, // number 5000 is hand-made
		// After 2³¹-1 creations, 10 children remain. The next creation overflows the counter.
		{stat{cversion: -12, children: 10}, 1<<31 - 2, 1<<31 - 1},
		{stat{cversion: -11, children: 11}, 1<<31 - 1, 1 << 31},
		{stat{cversion: -11, children: 11}, 1 << 31, 1 << 31},
	}
	for _, tt := range tests {
		if got := NextSeq(tt.stat.cversion, tt.stat.children, tt.near); got != tt.want {
			t.Errorf("NextSeq(%+v, %d) = %d, want %d", tt.stat, tt.near, got, tt.want)
		}
	}
}

// The highest bit is inferred from the majority of the names, even if some names are hand-made.
func TestNextSeqAmongNames(t *testing.T) {
	for _, creations := range []Seq{0, 5, 4000, 1 << 30, 1<<31 - 1, 1 << 31, 1<<31 + 5, 1<<31 + 4000, 3 << 30, 1<<32 - 1} {
		for _, hand := range []Seq{0, 1000, 5000, 1 << 30, 2_000_000_000, 1<<31 + 7, 3 << 30, 1<<32 - 7} {
			names := []string{"task-" + hand.String(), "notes"}
			for back := range Seq(1000) {
				names = append(names, "task-"+(creations-1-back).String())
			}
			stat := statAfter(uint32(creations), int(uint32(creations)-uint32(len(names))))
			if got := NextSeqAmong(stat.cversion, stat.children, "task-", names); got != creations {
				t.Errorf("NextSeqAmong = %d, want %d, with %d made by hand", got, creations, hand)
			}
		}
	}
	empty := statAfter(7, 7)
	if got := NextSeqAmong(empty.cversion, empty.children, "task-", nil); got != 7 {
		t.Errorf("without children: %d, want 7", got)
	}
}

func TestOrderAcrossWraps(t *testing.T) {
	for _, at := range []Seq{0, 1 << 30, 1 << 31, 3 << 30} {
		want := []Seq{at - 1<<29, at - 2, at - 1, at, at + 1, at + 1<<30}
		for i, a := range want {
			for j, b := range want {
				if got := CompareIDs(a.TaskID(), b.TaskID()); got != cmp.Compare(i, j) {
					t.Errorf("CompareIDs(%d, %d) = %d", a, b, got)
				}
			}
		}
	}
	if a, b := Seq(5), Seq(5+1<<31); a.Compare(b) != -b.Compare(a) {
		t.Error("Compare is not antisymmetric for opposite numbers")
	}
}

func TestNextTaskSeq(t *testing.T) {
	for _, next := range []Seq{0, 5, 1 << 30, 1<<31 - 1, 1 << 31, 3 << 30, 1<<32 - 1} {
		st := statAfter(uint32(next), int(uint32(next)-3))
		for _, lag := range []Seq{0, 1, 10_000, 3 << 29, 1<<32 - 7} {
			if next == 1<<32-1 && lag == 1<<32-7 {
				lag = 7 // a record that is ahead across 0 looks the same as the old record below
			}
			if got := NextTaskSeq(Keyed{Below: next - lag}.Encode(), st.cversion, st.children); got != next {
				t.Errorf("NextTaskSeq = %d, want %d, with a record %d behind", got, next, lag)
			}
		}
		if got := NextTaskSeq(Keyed{Below: 6}.Encode(), st.cversion, st.children); got != next%(1<<31) {
			t.Errorf("NextTaskSeq = %d, want %d, with an old record", got, next%(1<<31))
		}
		if got := NextTaskSeq(nil, st.cversion, st.children); got != next%(1<<31) {
			t.Errorf("NextTaskSeq = %d, want %d, without a record", got, next%(1<<31))
		}
	}
}
