package zkconn

import (
	"bytes"
	"testing"

	"github.com/go-zookeeper/zk"

	"github.com/mwqueue/mw/zkserver/wire"
)

// To save allocations, Answer.NewChildren and Answer.Results decode replies by hand instead of
// using the response types of package wire. Any reply that they accept must decode to the same
// values with those types.
func FuzzAnswer(f *testing.F) {
	list := wire.NewChildrenResponse{
		Children2Response: wire.Children2Response{Children: []string{"a", "b"}, Stat: wire.Stat{Pzxid: 7}},
		New:               []wire.NewChild{{Index: 1, GetDataResponse: wire.GetDataResponse{Data: []byte("x"), Stat: wire.Stat{Czxid: 7}}}},
	}
	multi := wire.MultiResponse{Results: []wire.MultiResult{
		{Op: wire.OpCreate, Reply: &wire.CreateResponse{Path: "/a"}},
		{Op: wire.OpSetData, Reply: &wire.StatResponse{Stat: wire.Stat{Version: 3}}},
		{Op: wire.OpDelete},
		wire.Failed(wire.NoNode),
	}}
	for _, seed := range [][]byte{list.Append(nil), multi.Append(nil)} {
		f.Add(seed)
		f.Add(seed[:len(seed)-1])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		a := Answer{body: body}
		if names, stat, children, ok := a.NewChildren(); ok {
			var want wire.NewChildrenResponse
			if err := wire.Decode(body, &want); err != nil || len(children) != len(want.New) || stat != zk.Stat(want.Stat) {
				t.Fatalf("NewChildren = %+v, %+v, want %+v, %v", stat, children, want, err)
			}
			for i, w := range want.New {
				if c := children[i]; c.Name != names[w.Index] || !bytes.Equal(c.Data, w.Data) || c.Stat != zk.Stat(w.Stat) {
					t.Errorf("child %d = %+v, want %+v", i, c, w)
				}
			}
		}
		if results, ok := a.Results(0); ok {
			var want wire.MultiResponse
			if err := wire.Decode(body, &want); err != nil || len(results) != len(want.Results) {
				t.Fatalf("Results = %+v, want %+v, %v", results, want, err)
			}
			for i, w := range want.Results {
				r := Result{Code: int32(w.Err())}
				switch reply := w.Reply.(type) {
				case *wire.CreateResponse:
					r.Path = reply.Path
				case *wire.StatResponse:
					r.Stat = zk.Stat(reply.Stat)
				}
				if results[i] != r {
					t.Errorf("result %d = %+v, want %+v", i, results[i], r)
				}
			}
		}
	})
}
