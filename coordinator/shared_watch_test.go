package coordinator

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator/internal/zkconn"
)

// A subscriber that arrives at the same moment as a push still receives a state.
func TestSubscriberArrivingWithPushGetsState(t *testing.T) {
	for range 8 { // Repeat, because the feed's select statement picks one of the two events at random.
		synctest.Test(t, func(t *testing.T) {
			cfg := inMemory(t)
			s, err := Connect(t.Context(), cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = s.Close() }()
			other, err := Connect(t.Context(), cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = other.Close() }()
			src := s.reader.childrenSource("/")
			src.key.op = zkconn.GetNewChildren
			push, second := s.awaits.childrenPushSource("/"), make(chan (<-chan Children), 1)
			src.push = new(*push)
			src.push.await = func(ctx context.Context, c Children) *pendingAwait {
				p := push.await(ctx, c)
				if _, err := other.Create(ctx, "/a", nil, Persistent); err == nil {
					<-p.done()
					second <- follow(t.Context(), s.feeds, src)
				}
				return p
			}
			follow(t.Context(), s.feeds, src)
			select {
			case <-<-second:
			case <-time.After(time.Second):
				t.Error("the second subscriber received no state")
			}
		})
	}
}

// Prefetched data must not be attributed to a later znode with the same name.
func TestMergeDropsDataOfRecreatedZnode(t *testing.T) {
	read := func() map[string]Got { return map[string]Got{"a": {Bytes: []byte("old")}} }
	after := new(awaiter).childrenPushSource("/").merge
	for _, tt := range []struct {
		name string
		now  Children
		want int
	}{
		{"b was created", Children{Stat: Stat{Cversion: 2, NumChildren: 2}, Read: map[string]Got{"b": {}}}, 2},
		{"a was recreated, list without data", Children{Stat: Stat{Cversion: 3, NumChildren: 1}}, 0},
		{"a was recreated, its data did not fit", Children{Stat: Stat{Cversion: 4, NumChildren: 2}, Read: map[string]Got{"b": {}}}, 1},
	} {
		missed := Children{Stat: Stat{Cversion: 1, NumChildren: 1}, Read: read()}
		if c := after(missed, tt.now); len(c.Read) != tt.want {
			t.Errorf("%s: read %+v", tt.name, c.Read)
		}
	}
	for czxid, want := range map[int64]int{1: 1, 2: 0} { // Czxid of the directory
		e := Entries{Names: []string{"a"}, Stat: Stat{Czxid: 1}, Read: read()}
		if e = e.merge(Entries{Whole: true, Names: []string{"a"}, Stat: Stat{Czxid: czxid}}); len(e.Read) != want {
			t.Errorf("directory %d: %+v", czxid, e.Read)
		}
	}
}
