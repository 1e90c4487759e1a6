package difftest

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/mwqueue/mw/zkserver/wire"
)

// A Stream is the sequence of client actions for one seed. Each step starts after the previous step
// has been answered.
type Stream struct {
	Seed  uint64
	Steps []Step
}

// A Step is one action by one client. Clients are numbered from 0. Each has at most one connection,
// and remembers its last session.
type Step struct {
	Client int
	Do     Action

	// The following fields apply to a Connect step.
	Connect wire.ConnectRequest // the Attach field selects the session ID and password
	Attach  Attach
	Of      int    // number of the client whose session is requested
	Junk    []byte // bytes appended to the connect request
	As      string // name of the [Person] for a TLS connection; empty for plaintext

	// Requests are the pipelined requests of a Send step.
	Requests []Request
}

// An Action is the kind of a [Step].
type Action int

const (
	Connect Action = iota // open a new connection, replacing the client's previous connection
	Drop                  // close the connection but keep the session
	Send                  // send requests on the connection
	Expire                // close the connection and wait for the session to expire
)

// An Attach selects the session that a Connect step requests.
type Attach int

const (
	NewSession    Attach = iota
	KnownSession         // the last session of the client in Step.Of, with the correct password
	WrongPassword        // the last session of the client in Step.Of, with a wrong password
	NoSuchSession        // a session ID that was never issued
)

// A Request is one request frame. Body may be arbitrary bytes. Two placeholders in Body are
// substituted before it is sent: [Root] becomes the run's root path, and a value from [zxidMark]
// becomes a zxid relative to the run.
type Request struct {
	Xid  int32
	Op   wire.Op
	Body []byte
}

// Root is the placeholder that a stream's paths start with. Each run substitutes its own root path,
// which has the same length, and reverses the substitution in responses.
const Root = "/s000000"

// zxidMark returns a placeholder that a run replaces with the sum of its starting zxid and delta.
func zxidMark(delta int64) int64 { return markedZxid + delta }

const markedZxid = 0x7ead_face_0000_8000

// frame encodes r for a run with the given root path and starting zxid.
func (r *Request) frame(root string, base int64) []byte {
	b, start := wire.BeginFrame(nil)
	b = (&wire.RequestHeader{Xid: r.Xid, Op: r.Op}).Append(b)
	body := strings.ReplaceAll(string(r.Body), Root, root)
	mark := binary.BigEndian.AppendUint64(nil, markedZxid)[:6]
	for at := 0; ; {
		i := strings.Index(body[at:], string(mark))
		if i < 0 || at+i+8 > len(body) {
			break
		}
		at += i
		v := int64(binary.BigEndian.Uint64([]byte(body[at:at+8]))) - markedZxid + base
		body = body[:at] + string(binary.BigEndian.AppendUint64(nil, uint64(v))) + body[at+8:]
		at += 8
	}
	return wire.EndFrame(append(b, body...), start)
}

// Len returns how many requests s sends.
func (s Stream) Len() int {
	n := 0
	for i := range s.Steps {
		n += len(s.Steps[i].Requests)
	}
	return n
}

// String lists the steps, with one request per line.
func (s Stream) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d, %d steps, %d requests; ~ is the path of the run\n", s.Seed, len(s.Steps), s.Len())
	for i := range s.Steps {
		fmt.Fprintf(&b, "%4d  %v\n", i, &s.Steps[i])
	}
	return b.String()
}

func (s *Step) String() string {
	switch s.Do {
	case Drop:
		return fmt.Sprintf("client %d cuts its connection", s.Client)
	case Expire:
		return fmt.Sprintf("client %d cuts its connection and its session expires", s.Client)
	case Connect:
		return fmt.Sprintf("client %d connects%s, %s: %s", s.Client, showPerson(s.As), s.Attach.text(s.Of), showConnect(&s.Connect, s.Junk))
	}
	var lines []string
	for i := range s.Requests {
		lines = append(lines, fmt.Sprintf("client %d  %v", s.Client, &s.Requests[i]))
	}
	return strings.Join(lines, "\n    + ")
}

func (a Attach) text(of int) string {
	switch a {
	case KnownSession:
		return fmt.Sprintf("session of client %d", of)
	case WrongPassword:
		return fmt.Sprintf("session of client %d, wrong password", of)
	case NoSuchSession:
		return "no such session"
	}
	return "new session"
}

// String formats the header and the body. A malformed body is printed in hex.
func (r *Request) String() string {
	rec := wire.NewRequest(r.Op)
	d := wire.NewDecoder(r.Body)
	text := ""
	switch {
	case rec == nil:
		text = fmt.Sprintf("body %x", r.Body)
	default:
		rec.Decode(&d)
		text = showRequest(rec)
		if d.Err() != nil {
			text = fmt.Sprintf("body %x (%v)", r.Body, d.Err())
		} else if d.Len() > 0 {
			text += fmt.Sprintf(" junk %x", d.Rest())
		}
	}
	return fmt.Sprintf("xid %d %v %s", r.Xid, r.Op, short(text))
}

// short abbreviates [Root] as ~.
func short(text string) string { return strings.ReplaceAll(text, Root, "~") }

// showRequest formats a request body for humans.
func showRequest(rec wire.Record) string {
	switch q := rec.(type) {
	case *wire.CreateRequest:
		return fmt.Sprintf("%q data %s acl %s flags %d", q.Path, showData(q.Data), showACLs(q.ACL), q.Flags)
	case *wire.CreateTTLRequest:
		return fmt.Sprintf("%q data %s acl %s flags %d ttl %d", q.Path, showData(q.Data), showACLs(q.ACL), q.Flags, q.TTL)
	case *wire.SetDataRequest:
		return fmt.Sprintf("%q data %s version %d", q.Path, showData(q.Data), q.Version)
	case *wire.SetACLRequest:
		return fmt.Sprintf("%q acl %s version %d", q.Path, showACLs(q.ACL), q.Version)
	case *wire.AuthRequest:
		return fmt.Sprintf("%q %s", q.Scheme, showData(q.Auth))
	case *wire.PathRequest:
		return fmt.Sprintf("%q", q.Path)
	case *wire.PathWatchRequest:
		return fmt.Sprintf("%q watch %v", q.Path, q.Watch)
	case *wire.SetWatchesRequest:
		return showWatches(q)
	case *wire.SetWatches2Request:
		return fmt.Sprintf("%s persistent %s recursive %s", showWatches(&q.SetWatchesRequest), showVector(q.Persistent), showVector(q.PersistentRecursive))
	case *wire.MultiRequest:
		parts := make([]string, len(q.Ops))
		for i, o := range q.Ops {
			parts[i] = fmt.Sprintf("%v %s", o.Op, showRequest(o.Request))
		}
		return "[" + strings.Join(parts, " | ") + "]"
	}
	return strings.TrimPrefix(fmt.Sprintf("%+v", rec), "&")
}

func showPerson(person string) string {
	if person == "" {
		return ""
	}
	return " over TLS as " + person
}

func showConnect(q *wire.ConnectRequest, junk []byte) string {
	text := fmt.Sprintf("protocol %d timeout %d seen %+d", q.ProtocolVersion, q.TimeoutMillis, q.LastZxidSeen)
	if q.HasReadOnly {
		text += fmt.Sprintf(" read-only %v", q.ReadOnly)
	}
	if len(junk) > 0 {
		text += fmt.Sprintf(" junk %x", junk)
	}
	return text
}

func showWatches(q *wire.SetWatchesRequest) string {
	zxid := fmt.Sprint(q.RelativeZxid)
	if q.RelativeZxid>>16 == markedZxid>>16 {
		zxid = fmt.Sprintf("%+d", q.RelativeZxid-markedZxid)
	}
	return fmt.Sprintf("since %s data %s exist %s child %s", zxid, showVector(q.Data), showVector(q.Exist), showVector(q.Child))
}

func showVector(v []string) string {
	if v == nil {
		return "null"
	}
	return fmt.Sprintf("%q", v)
}

// showData formats znode data. It distinguishes null from empty, and truncates long data.
func showData(b []byte) string {
	switch {
	case b == nil:
		return "null"
	case len(b) > 200:
		return fmt.Sprintf("%d bytes %.40q…", len(b), b)
	}
	return fmt.Sprintf("%q", b)
}

func showACLs(acl []wire.ACL) string {
	if acl == nil {
		return "null"
	}
	parts := make([]string, len(acl))
	for i, a := range acl {
		parts[i] = fmt.Sprintf("%d %s:%s", a.Perms, a.Scheme, a.ID)
	}
	return fmt.Sprintf("%q", parts)
}
