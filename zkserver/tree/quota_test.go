package tree

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// TestQuotaUsageMatchesTree makes random changes under nested quotas, including failed multis and
// closed sessions. It then compares the recorded usage with a full scan.
func TestQuotaUsageMatchesTree(t *testing.T) {
	open := []ACL{{PermAll, "world", "anyone"}}
	for seed := range uint64(20) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		tr := New()
		create := func(path string) Op {
			return Create{Path: path, Data: make([]byte, rnd.IntN(9)), ACL: open, Mode: Mode(rnd.IntN(3)) * Ephemeral / 2}
		}
		apply := func(op Op) Result {
			return tr.Apply(Txn{Zxid: tr.LastZxid() + 1, Time: tr.LastZxid(), Session: int64(rnd.IntN(2) + 1), Op: op})
		}
		for _, path := range []string{"", "/a", "/a/b"} {
			apply(Create{Path: quotaPath + path, ACL: open})
			if path != "" {
				apply(Create{Path: quotaPath + path + "/" + quotaLimitsName, ACL: open})
				apply(Create{Path: quotaPath + path + "/" + quotaStatsName, ACL: open})
			}
		}
		paths := []string{"/a", "/a/b", "/a/b/c", "/a/b/c/d", "/a/x", "/ab", "/a/b/x"}
		op := func() Op {
			path := paths[rnd.IntN(len(paths))]
			switch rnd.IntN(4) {
			case 0:
				return Delete{Path: path, Version: -1}
			case 1:
				return SetData{Path: path, Data: make([]byte, rnd.IntN(9)), Version: -1}
			}
			return create(path)
		}
		for range 300 {
			switch rnd.IntN(10) {
			case 0:
				apply(CloseSession{})
			case 1:
				apply(Multi{Ops: []Op{op(), op(), op()}})
			default:
				apply(op())
			}
		}
		tr = snapshotRoundTrip(t, tr)
		checkInvariants(t, tr)
		allCount, allSize := scanBelow(tr, "/a")
		count, size := scanBelow(tr, "/a/b")
		checkStats(t, tr, "/a/b", count, size)
		checkStats(t, tr, "/a", allCount-count, allSize-size) // only the innermost quota is charged
	}
}

func checkStats(t *testing.T, tr *Tree, target string, count, size int64) {
	t.Helper()
	data, _, err := tr.Get(quotaPath+target+"/"+quotaStatsName, nil)
	if want := fmt.Sprintf("count=%d,bytes=%d", count, size); err != nil || string(data) != want {
		t.Errorf("stats of %s are %q, %v; want %q", target, data, err, want)
	}
}

// TestRecountQuotasRepairsStats simulates a snapshot from a program that treated stats znodes as
// ordinary data.
func TestRecountQuotasRepairsStats(t *testing.T) {
	open := []ACL{{PermAll, "world", "anyone"}}
	tr := New()
	for i, op := range []Op{
		Create{Path: "/a", Data: []byte("123"), ACL: open},
		Create{Path: quotaPath + "/a", ACL: open},
		Create{Path: quotaPath + "/a/" + quotaStatsName, ACL: open},
		Create{Path: quotaPath + "/a/" + quotaLimitsName, ACL: open},
		SetData{Path: quotaPath + "/a/" + quotaStatsName, Data: []byte("banana"), Version: -1},
	} {
		if r := tr.Apply(Txn{Zxid: int64(i + 1), Rules: AnyQuotaData, Op: op}); r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	tr.RecountQuotas()
	checkStats(t, tr, "/a", 1, 3)
	checkInvariants(t, tr)
}

// FuzzTrack checks that parsed quota data is unchanged after it is encoded and parsed again.
func FuzzTrack(f *testing.F) {
	for _, s := range []string{
		"", "count=4,bytes=5", "count=4,bytes=5=;countHardLimit=10;byteHardLimit=10", "a=b", "=", ",", ";;", "x==", "x==4=", "count=-9223372036854775808",
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		numbers, ok := parseTrack(data)
		if !ok {
			return
		}
		once := numbers.encode()
		again, ok := parseTrack(once)
		if len(once) <= maxTrack && (!ok || !bytes.Equal(again.encode(), once)) {
			t.Errorf("%q is written as %q, and that as %q, %v", data, once, again.encode(), ok)
		}
		for _, f := range numbers {
			if again.get(f.name) != f.value && ok {
				t.Errorf("%q: %q is %d, and then %d", data, f.name, f.value, again.get(f.name))
			}
		}
	})
}

// TestQuotaPathsMatchList compares the trie with a list under random changes, and checks that
// removals leave no unused trie nodes.
func TestQuotaPathsMatchList(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var got quotaPaths
		var want []string
		paths := rapid.StringMatching(`(/(a|b|ab)){1,4}`)
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			path := paths.Draw(t, "path")
			want = slices.DeleteFunc(want, func(p string) bool { return p == path })
			if rapid.Bool().Draw(t, "add") {
				got.add(path)
				want = append(want, path)
			} else {
				got.remove(path)
			}
			if all := slices.Sorted(slices.Values(got.all())); !slices.Equal(all, slices.Sorted(slices.Values(want))) {
				t.Fatalf("%q, want %q", all, want)
			}
			asked, longest := paths.Draw(t, "asked"), ""
			for _, p := range want {
				if len(p) > len(longest) && strings.HasPrefix(asked+"/", p+"/") {
					longest = p
				}
			}
			if target := got.longest(asked); target != longest {
				t.Fatalf("%q is below %q of %q, want %q", asked, target, want, longest)
			}
			checkNoDeadEnds(t, &got)
		}
		if target := got.longest("/"); target != "" {
			t.Errorf("the root is below %q", target)
		}
	})
}

func checkNoDeadEnds(t *rapid.T, q *quotaPaths) {
	for name, next := range q.children {
		if next.path == "" && len(next.children) == 0 {
			t.Fatalf("%q leads nowhere", name)
		}
		checkNoDeadEnds(t, next)
	}
}

// BenchmarkSetDataOfADeepZnode writes a deeply nested znode with no quota, with an unrelated quota,
// and with a quota on a distant ancestor.
func BenchmarkSetDataOfADeepZnode(b *testing.B) {
	for name, target := range map[string]string{"no quota": "", "elsewhere": "/b", "above": "/a"} {
		b.Run(name, func(b *testing.B) {
			tr := New()
			zxid := int64(0)
			apply := func(op Op) {
				zxid++
				if r := tr.Apply(Txn{Zxid: zxid, Op: op}); r.Err != nil {
					b.Fatal(r.Err)
				}
			}
			path := ""
			for range 1000 {
				path += "/a"
				apply(Create{Path: path, ACL: open})
			}
			if target != "" {
				apply(Create{Path: quotaPath + target, ACL: open})
				apply(Create{Path: quotaPath + target + "/" + quotaLimitsName, ACL: open, Data: []byte("count=9,bytes=9")})
			}
			b.ReportAllocs()
			for b.Loop() {
				apply(SetData{Path: path, Version: -1})
			}
		})
	}
}
