package difftest

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/zkserver/wire"
)

// A normalizer converts one server's responses in one run to comparable text. It expresses
// server-specific values, such as times, session IDs and zxids, relative to the run.
type normalizer struct {
	root          string               // the run's root path, which replaces the Root placeholder
	base          int64                // zxid at the start of the run
	began         time.Time            // start time of the run; both servers use the same clock
	sessions      map[int64]string     // names of the run's sessions, by ID
	initialStats  map[string]wire.Stat // stats of the shared znodes at the start of the run
	initialCounts map[string]int32     // descendant counts of the shared znodes at the start of the run
}

// A Line is one normalized reply, event or disconnect that a client observed.
type Line struct {
	Step   int // index of the step that read the line
	Client int
	Op     wire.Op   // operation of the request; OpNotification if the line is not a reply
	Code   wire.Code // result code of the reply
	Text   string

	eventZxid string // the normalized zxid of an event; "" for other lines
}

func (l Line) String() string { return fmt.Sprintf("client %d  %s", l.Client, l.Text) }

// event formats a watch event.
func (a *normalizer) event(h wire.ReplyHeader, d *wire.Decoder) string {
	var e wire.WatcherEvent
	e.Decode(d)
	return fmt.Sprintf("event %d state %d %q zxid %s code %d%s", e.Type, e.State, a.path(e.Path), a.zxid(h.Zxid), h.Err, a.trailer(d))
}

// reply formats the reply to q.
func (a *normalizer) reply(q *Request, h wire.ReplyHeader, d *wire.Decoder) string {
	text := fmt.Sprintf("xid %d %s zxid %s", h.Xid, h.Err, a.zxid(h.Zxid))
	rec := wire.NewReply(q.Op)
	if h.Err == wire.OK && rec != nil {
		req := wire.NewRequest(q.Op)
		wire.Decode(q.Body, req)
		body := d.Rest()
		rec.Decode(d)
		if d.Err() != nil {
			return fmt.Sprintf("%s, a body that does not decode: %x", text, body)
		}
		// Decoding drops some details, such as null strings and the codes in a multi's headers.
		if !bytes.HasPrefix(body, rec.Append(nil)) {
			text += ", not in canonical encoding"
		}
		text += a.record(req, rec)
	}
	return text + a.trailer(d)
}

// trailer describes a frame that is truncated or has trailing bytes. It returns "" for a
// well-formed frame.
func (a *normalizer) trailer(d *wire.Decoder) string {
	if d.Err() != nil {
		return ", cut short"
	}
	if d.Len() > 0 {
		return fmt.Sprintf(", then %x", d.Rest())
	}
	return ""
}

// record formats the reply body rec. req is the corresponding request.
func (a *normalizer) record(req, rec wire.Record) string {
	of := pathOf(req)
	switch r := rec.(type) {
	case *wire.CreateResponse:
		return fmt.Sprintf(" %q", a.path(r.Path))
	case *wire.Create2Response:
		return fmt.Sprintf(" %q%s", a.path(r.Path), a.stat(of, &r.Stat))
	case *wire.StatResponse:
		return a.stat(of, &r.Stat)
	case *wire.GetDataResponse:
		return fmt.Sprintf(" data %s%s", a.path(showData(r.Data)), a.stat(of, &r.Stat))
	case *wire.ChildrenResponse:
		return fmt.Sprintf(" %q", a.names(of, r.Children))
	case *wire.Children2Response:
		return fmt.Sprintf(" %q%s", a.names(of, r.Children), a.stat(of, &r.Stat))
	case *wire.GetACLResponse:
		return fmt.Sprintf(" acl %s%s", showACLs(sortACL(r.ACL)), a.stat(of, &r.Stat))
	case *wire.PathResponse:
		return fmt.Sprintf(" %q", a.path(r.Path))
	case *wire.CountResponse:
		return fmt.Sprintf(" count %d", r.Count-a.initialCounts[clean(of)])
	case *wire.MultiResponse:
		return a.multi(req, r)
	case *wire.WhoAmIResponse:
		ids := slices.SortedFunc(slices.Values(r.IDs), func(a, b wire.ID) int {
			return cmp.Or(cmp.Compare(a.Scheme, b.Scheme), cmp.Compare(a.ID, b.ID))
		})
		return fmt.Sprintf(" %q", ids)
	case *wire.Empty:
		return ""
	case *wire.ErrorResponse:
		return fmt.Sprintf(" body code %d", r.Err)
	}
	return strings.TrimPrefix(fmt.Sprintf(" %+v", rec), "&")
}

// sortACL sorts each run of ACL entries with equal permissions. Apache ZooKeeper expands the "auth"
// scheme in hash table order.
func sortACL(acl []wire.ACL) []wire.ACL {
	for i := 0; i < len(acl); {
		end := i
		for end < len(acl) && acl[end].Perms == acl[i].Perms {
			end++
		}
		slices.SortFunc(acl[i:end], func(a, b wire.ACL) int {
			return cmp.Or(cmp.Compare(a.Scheme, b.Scheme), cmp.Compare(a.ID, b.ID))
		})
		i = end
	}
	return acl
}

func (a *normalizer) multi(req wire.Record, r *wire.MultiResponse) string {
	m, _ := req.(*wire.MultiRequest)
	var b strings.Builder
	for i, res := range r.Results {
		var part wire.Record
		if m != nil && i < len(m.Ops) {
			part = m.Ops[i].Request
		}
		fmt.Fprintf(&b, "\n        %v%s", res.Op, a.record(part, res.Reply))
	}
	return b.String()
}

// names sorts a list of child names, and drops the children that belong to other runs.
func (a *normalizer) names(of string, names []string) []string {
	shown := []string{}
	for _, n := range names {
		if _, others := a.initialStats[clean(of)]; others && !strings.HasPrefix("/"+n, a.root) && !slices.Contains(systemNames, n) {
			continue
		}
		shown = append(shown, a.path(n))
	}
	slices.Sort(shown)
	return shown
}

// systemNames lists the znode names that exist in every tree.
var systemNames = []string{"zookeeper", "quota", "config"}

// stat formats s, the stat of the znode at path.
func (a *normalizer) stat(path string, s *wire.Stat) string {
	was := a.initialStats[clean(path)]
	times := "t"
	now := time.Now()
	for _, t := range []struct{ zxid, millis int64 }{{s.Czxid, s.Ctime}, {s.Mzxid, s.Mtime}} {
		at := time.UnixMilli(t.millis)
		switch {
		case t.zxid <= a.base: // written before this run
		case at.Before(a.began.Add(-time.Second)) || at.After(now.Add(time.Second)):
			times = fmt.Sprintf("time %v", at)
		}
	}
	if s.Mtime < s.Ctime {
		times += " modified before it was created"
	}
	if s.Czxid == s.Mzxid && s.Ctime != s.Mtime {
		times += " one zxid, two times"
	}
	return fmt.Sprintf(" {c %s m %s p %s %s v %d cv %d av %d owner %s len %d children %d}",
		a.zxid(s.Czxid), a.zxid(s.Mzxid), a.zxid(s.Pzxid), times,
		s.Version-was.Version, s.Cversion-was.Cversion, s.Aversion-was.Aversion,
		a.session(s.EphemeralOwner), s.DataLength, s.NumChildren-was.NumChildren)
}

func (a *normalizer) zxid(z int64) string {
	switch {
	case z <= 0:
		return fmt.Sprint(z)
	case z <= a.base:
		return "old"
	}
	return fmt.Sprintf("%+d", z-a.base)
}

func (a *normalizer) session(id int64) string {
	if name, ok := a.sessions[id]; ok {
		return name
	}
	return fmt.Sprintf("%#x", id)
}

// path normalizes p. It replaces the run's root path, with or without its leading slash, with the
// [Root] placeholder. It also collapses characters that Java garbles.
func (a *normalizer) path(p string) string {
	p = strings.ReplaceAll(strings.ReplaceAll(p, a.root, Root), a.root[1:], Root[1:])
	p = strings.Map(func(r rune) rune {
		if r > 0xffff {
			return '\ufffd'
		}
		return r
	}, strings.ToValidUTF8(p, garbled))
	for strings.Contains(p, garbled+garbled) {
		p = strings.ReplaceAll(p, garbled+garbled, garbled)
	}
	return p
}

// garbled is the replacement character that Java substitutes for undecodable bytes. The comparison
// ignores how many such characters appear in a row.
const garbled = "\ufffd"

// pathOf returns a request's path, or "" if it has none.
func pathOf(rec wire.Record) string {
	switch q := rec.(type) {
	case *wire.CreateRequest:
		return q.Path
	case *wire.CreateTTLRequest:
		return q.Path
	case *wire.SetDataRequest:
		return q.Path
	case *wire.SetACLRequest:
		return q.Path
	case *wire.PathRequest:
		return q.Path
	case *wire.PathWatchRequest:
		return q.Path
	}
	return ""
}

// clean maps the empty path to "/", as both servers do.
func clean(path string) string {
	return cmp.Or(path, "/")
}
