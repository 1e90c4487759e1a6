package storm

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"golang.org/x/sys/unix"

	"github.com/mwqueue/mw/zkserver/internal/storm/history"
)

// sessionTimeout is the clients' session timeout. Most faults are shorter, and some are longer.
const sessionTimeout = 4 * time.Second

var openACL = zk.WorldACL(zk.PermAll)

// A client wraps a go-zookeeper connection and records every operation. It is not safe for
// concurrent use.
type client struct {
	name string
	rec  *history.Recorder
	rng  *rand.Rand
	conn *zk.Conn

	connects atomic.Int64 // number of connections established
	dialed   atomic.Int64 // start time of the last dial
	session  atomic.Int64 // last known session ID
	cutOff   atomic.Bool  // if set, every dial fails
	current  atomic.Pointer[net.Conn]
	refused  *atomic.Int64 // counts writes that were rejected because of a full disk
	written  int           // counter for unique values

	// linearizable is true if the servers' reads are linearizable without a sync.
	linearizable bool
}

// connect returns a client for the servers at addrs.
func connect(t testing.TB, rec *history.Recorder, name string, rng *rand.Rand, addrs []string) *client {
	t.Helper()
	c := &client{name: name, rec: rec, rng: rng, refused: new(atomic.Int64)}
	c.open(t, addrs)
	return c
}

// open opens a session.
func (c *client) open(t testing.TB, addrs []string) {
	t.Helper()
	c.cutOff.Store(false)
	var opened atomic.Pointer[zk.Conn]
	conn, _, err := zk.Connect(addrs, sessionTimeout, zk.WithDialer(c.dial), zk.WithLogger(quietLogger{}), zk.WithLogInfo(false),
		zk.WithEventCallback(func(e zk.Event) {
			switch e.State {
			case zk.StateConnected:
				c.connects.Add(1)
			case zk.StateHasSession:
				if conn := opened.Load(); conn != nil {
					c.attached(conn.SessionID())
				}
			case zk.StateExpired:
				at := now()
				c.rec.Add(history.Op{Client: c.name, Kind: history.Expired, Session: c.session.Load(), Number: int64(sessionTimeout), Begin: at, End: at, Code: history.OK})
			}
		}))
	if err != nil {
		t.Fatal(err)
	}
	opened.Store(conn)
	c.conn = conn
}

// attached records that the session was created or resumed on a new connection.
func (c *client) attached(session int64) {
	c.rec.Add(history.Op{Client: c.name, Kind: history.Attached, Session: session, Begin: c.dialed.Load(), End: now(), Code: history.OK})
}

type quietLogger struct{}

func (quietLogger) Printf(string, ...any) {}

// dial is a go-zookeeper dialer that caps every read deadline. Without the cap, the library waits
// for a handshake response for up to 6.67 times the session timeout.
func (c *client) dial(network, addr string, _ time.Duration) (net.Conn, error) {
	if c.cutOff.Load() {
		return nil, errors.New("the client is cut off")
	}
	c.dialed.Store(now())
	nc, err := net.DialTimeout(network, addr, time.Second)
	if err != nil {
		return nil, err
	}
	nc = &deadlineCappedConn{nc}
	c.current.Store(&nc)
	return nc, nil
}

type deadlineCappedConn struct{ net.Conn }

func (g *deadlineCappedConn) SetReadDeadline(at time.Time) error {
	if limit := time.Now().Add(sessionTimeout * 2 / 3); at.IsZero() || at.After(limit) {
		at = limit
	}
	return g.Conn.SetReadDeadline(at)
}

// vanish disconnects the client permanently without closing its session, so that the session
// expires.
func (c *client) vanish() {
	c.cutOff.Store(true)
	if nc := c.current.Load(); nc != nil {
		(*nc).Close()
	}
	c.conn.Close()
}

// now returns CLOCK_MONOTONIC in nanoseconds.
func now() int64 {
	var ts unix.Timespec
	unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts)
	return ts.Nano()
}

// fullDiskError is go-zookeeper's text for OperationTimeout, the code that a server with a full
// disk returns.
const fullDiskError = "unknown error: -7"

// do performs an operation and records it, unless it certainly had no effect.
func (c *client) do(o history.Op, call func(o *history.Op) error) history.Op {
	session, connects := c.conn.SessionID(), c.connects.Load()
	o.Client, o.Begin = c.name, now()
	err := call(&o)
	o.End = now()
	if c.conn.SessionID() == session {
		o.Session = session
		c.session.Store(session)
	}
	if c.connects.Load() == connects {
		o.Conn = int(connects)
	}
	switch {
	case err == nil:
		o.Code = history.OK
	case errors.Is(err, zk.ErrNoNode):
		o.Code = history.NoNode
	case errors.Is(err, zk.ErrNodeExists):
		o.Code = history.Exists
	case errors.Is(err, zk.ErrBadVersion):
		o.Code = history.BadVersion
	case errors.Is(err, zk.ErrNoServer), errors.Is(err, zk.ErrSessionExpired), errors.Is(err, zk.ErrSessionMoved):
		return o // certainly not applied
	case err.Error() == fullDiskError:
		c.refused.Add(1)
		return o // certainly not applied
	default:
		o.Code, o.End = history.Unknown, 0
	}
	c.rec.Add(o)
	return o
}

func (c *client) value() string {
	c.written++
	return fmt.Sprintf("%s-%d", c.name, c.written)
}

func (c *client) create(path string) history.Op {
	return c.do(history.Op{Kind: history.Create, Path: path, Value: c.value()}, func(o *history.Op) error {
		_, err := c.conn.Create(path, []byte(o.Value), 0, openACL)
		return err
	})
}

func (c *client) set(path string, expect int32) history.Op {
	return c.do(history.Op{Kind: history.Set, Path: path, Value: c.value(), Expect: expect}, func(o *history.Op) error {
		stat, err := c.conn.Set(path, []byte(o.Value), expect)
		if err == nil {
			o.Version, o.Zxid = stat.Version, stat.Mzxid
		}
		return err
	})
}

func (c *client) delete(path string) history.Op {
	return c.do(history.Op{Kind: history.Delete, Path: path, Expect: -1}, func(*history.Op) error {
		return c.conn.Delete(path, -1)
	})
}

// read gets a znode. If the kind is history.Read, it calls sync first, unless the servers' reads
// are linearizable.
func (c *client) read(kind history.Kind, path string) history.Op {
	return c.do(history.Op{Kind: kind, Path: path}, func(o *history.Op) error {
		if kind == history.Read && !c.linearizable {
			if _, err := c.conn.Sync(path); err != nil {
				return err
			}
		}
		data, stat, err := c.conn.Get(path)
		if err == nil {
			o.Value, o.Version, o.Zxid = string(data), stat.Version, stat.Mzxid
		}
		return err
	})
}

// list lists a znode's children. It syncs first unless reads are linearizable.
func (c *client) list(path string) history.Op {
	return c.do(history.Op{Kind: history.List, Path: path}, func(o *history.Op) error {
		if !c.linearizable {
			if _, err := c.conn.Sync(path); err != nil {
				return err
			}
		}
		names, _, err := c.conn.Children(path)
		o.Names = names
		return err
	})
}

func (c *client) sequential(parent string) history.Op {
	return c.do(history.Op{Kind: history.Sequential, Path: parent}, func(o *history.Op) error {
		name, err := c.conn.Create(parent+"/n-", nil, zk.FlagSequence, openACL)
		if err == nil {
			o.Number, err = strconv.ParseInt(name[strings.LastIndexByte(name, '-')+1:], 10, 64)
		}
		return err
	})
}

func (c *client) ephemeral(path string) history.Op {
	return c.do(history.Op{Kind: history.Ephemeral, Path: path}, func(*history.Op) error {
		_, err := c.conn.Create(path, nil, zk.FlagEphemeral, openACL)
		return err
	})
}

// watch sets a watch on path with an exists request. It also reports whether the request was
// answered.
func (c *client) watch(path string) (<-chan zk.Event, bool) {
	var events <-chan zk.Event
	o := c.do(history.Op{Kind: history.Armed, Path: path}, func(o *history.Op) error {
		there, stat, ch, err := c.conn.ExistsW(path)
		events = ch
		if err == nil && !there {
			return zk.ErrNoNode
		}
		if err == nil {
			o.Zxid = stat.Mzxid
		}
		return err
	})
	return events, o.Answered()
}

// peekWatched reads a watched znode and reports whether the watch has fired. If it has, the event
// is added to the history ahead of the read.
func (c *client) peekWatched(path string, events <-chan zk.Event) bool {
	session, connects := c.conn.SessionID(), c.connects.Load()
	o := history.Op{Client: c.name, Kind: history.Peek, Path: path, Begin: now()}
	data, stat, err := c.conn.Get(path)
	o.End = now()
	fired := false
	select {
	case <-events:
		fired = true
		c.rec.Add(history.Op{Client: c.name, Kind: history.Event, Path: path, Begin: o.Begin, End: o.End, Code: history.OK})
	default:
	}
	if c.conn.SessionID() == session && c.connects.Load() == connects {
		o.Session, o.Conn = session, int(connects)
	}
	switch {
	case err == nil:
		o.Code, o.Value, o.Version, o.Zxid = history.OK, string(data), stat.Version, stat.Mzxid
	case errors.Is(err, zk.ErrNoNode):
		o.Code = history.NoNode
	default:
		return fired
	}
	c.rec.Add(o)
	return fired
}
