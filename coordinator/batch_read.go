package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/go-zookeeper/zk"

	"github.com/mwqueue/mw/coordinator/internal/zkconn"
	"github.com/mwqueue/mw/task"
)

// A Read describes one read in a batch; see [Session.ReadEach].
type Read struct {
	op    zkconn.Op
	path  string
	watch bool  // also set a watch; see Got.watch
	since int64 // zxid for readNewChildren
}

// ReadData returns the batch form of [Session.Get].
func ReadData(path string) Read { return Read{op: zkconn.GetData, path: path} }

// ReadExists returns the batch form of [Session.Exists]. A missing znode yields [ErrNoNode].
func ReadExists(path string) Read { return Read{op: zkconn.Exists, path: path} }

// ReadChildren returns the batch form of [Session.Children].
func ReadChildren(path string) Read { return Read{op: zkconn.GetChildren, path: path} }

// ReadSync returns the batch form of [Session.Sync]. It applies to the reads that follow it.
func ReadSync(path string) Read { return Read{op: zkconn.Sync, path: path} }

// readNewChildren is like ReadChildren, but also reads the data of most children that were created
// after the given zxid. It is valid only in an await (see [awaiter]).
func readNewChildren(path string, since int64) Read {
	return Read{op: zkconn.GetNewChildren, path: path, since: since}
}

func (r Read) String() string {
	verb := "get"
	switch r.op {
	case zkconn.Exists:
		verb = "look for"
	case zkconn.GetChildren, zkconn.GetNewChildren:
		verb = "list"
	case zkconn.Sync:
		verb = "sync"
	}
	return verb + " " + r.path
}

// Got is the result of one [Read]. Err is the error that the equivalent single call would have
// returned.
type Got struct {
	Bytes   []byte         // result of ReadData; owned by the caller
	Names   []string       // result of ReadChildren
	created map[string]Got // result of readNewChildren: the data of new children, by name
	Stat    Stat
	Zxid    int64 // see [Children]
	Err     error

	// watch fires on the first change after this read. It is nil if no watch was requested, or if
	// the client or the server has reached its watch limit.
	watch *zkconn.Watch
}

// exists reports whether the znode exists, even if the session may not read it.
func (g Got) exists() (bool, error) {
	switch {
	case g.Err == nil, errors.Is(g.Err, ErrNoAuth):
		return true, nil
	case errors.Is(g.Err, ErrNoNode):
		return false, nil
	}
	return false, g.Err
}

// GetEach is like [Session.Get], but reads several znodes in batches. See [Session.ReadEach].
func (s *Session) GetEach(ctx context.Context, paths []string) []Got {
	reads := make([]Read, len(paths))
	for i, path := range paths {
		reads[i] = ReadData(path)
	}
	return s.ReadEach(ctx, reads)
}

// ReadEach performs the reads and returns one result for each. It sends them in batches, which is
// much faster than separate calls. Batches get smaller when the znodes are large.
func (s *Session) ReadEach(ctx context.Context, reads []Read) []Got {
	return s.reader.readEach(ctx, reads)
}

// A reader performs batched reads and sets watches. It retries reads across reconnects.
type reader struct {
	tr    *transport
	root  chrootPath
	acls  *aclPolicy
	batch batchSizer

	counter counterCache
}

// readEach implements [Session.ReadEach].
func (rd *reader) readEach(ctx context.Context, reads []Read) []Got {
	all := make([]Got, len(reads))
	for next := 0; next < len(reads); {
		n := rd.batchLen(reads[next:])
		if n == 0 {
			all[next].Err = checkPath(reads[next].path, false)
			next++
			continue
		}
		some := all[next : next+n]
		rd.readAll(ctx, reads[next:next+n], some)
		rd.batch.observe(some)
		next += n
	}
	for i := range all {
		if reads[i] == ReadData(task.TasksPath) && all[i].Err == nil {
			rd.counter.observe(rd.tr, all[i].Stat)
		}
		all[i].Err = rd.wrapError(reads[i], all[i].Err)
	}
	return all
}

func (rd *reader) readOne(ctx context.Context, r Read) Got { return rd.readEach(ctx, []Read{r})[0] }

// exists implements [Session.Exists].
func (rd *reader) exists(ctx context.Context, path string) (Stat, bool, error) {
	got := rd.readOne(ctx, ReadExists(path))
	if errors.Is(got.Err, ErrNoNode) {
		return Stat{}, false, nil
	}
	return got.Stat, got.Err == nil, got.Err
}

// existsAbs reports whether a znode exists, even if the session may not read it. abs includes the chroot.
func (rd *reader) existsAbs(ctx context.Context, abs string) (bool, error) {
	return libRead(ctx, rd.tr, func(conn *zk.Conn) (bool, error) {
		exists, _, err := conn.Exists(abs)
		if errors.Is(err, zk.ErrNoAuth) { // ZooKeeper 3.9 checks the ACL of an existing znode
			return true, nil
		}
		return exists, err
	})
}

func (rd *reader) getACL(ctx context.Context, path string) ([]zk.ACL, error) {
	return libReadPath(ctx, rd, "get the ACL of", path, func(conn *zk.Conn, abs string) ([]zk.ACL, error) {
		acl, _, err := conn.GetACL(abs)
		return acl, err
	})
}

// wrapError adds the operation and the path to a read's error.
func (rd *reader) wrapError(r Read, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%v: %w", r, rd.acls.explain(err, r.path, readRole))
}

// batchLen returns the number of leading reads that form the next batch. A batch stops before an
// invalid path.
func (rd *reader) batchLen(reads []Read) int {
	n := min(len(reads), rd.batch.next())
	for i, r := range reads[:n] {
		if checkPath(r.path, false) != nil {
			return i
		}
	}
	return n
}

// readAll sends the given reads as one batch, and stores their results in the "all" slice. It
// retries until the server has replied to every read, or ctx or the session ends. [ErrTryLater] is
// retried too. Every path must be valid.
func (rd *reader) readAll(ctx context.Context, reads []Read, all []Got) {
	pause := readBackoff()
	for len(reads) > 0 {
		n := rd.tryRead(ctx, reads, all)
		reads, all = reads[n:], all[n:]
		if len(reads) > 0 && rd.tr.life.backoff(ctx, &pause) != nil {
			err := rd.tr.notSent(ctx)
			for i := range all {
				all[i].Err = err
			}
			return
		}
	}
}

// tryRead makes one attempt to send the given reads as a batch. It returns the number of reads,
// counted from the first, that have a final result.
func (rd *reader) tryRead(ctx context.Context, reads []Read, all []Got) int {
	call := zkconn.NewCall(len(reads))
	for _, r := range reads {
		rd.encode(call, r)
	}
	answers, _, _ := rd.tr.roundTrip(ctx, call)
	for i, a := range answers {
		kind, err := rd.tr.classify(codeError(a.Code))
		if kind == retryLater { // The server may have reached its watch limit, so retry without a watch.
			reads[i].watch = false
		}
		if !kind.final() {
			return i
		}
		all[i] = reads[i].decode(a, err)
	}
	return len(answers)
}

// encode adds a read to a call.
func (rd *reader) encode(call *zkconn.Call, r Read) {
	path := rd.root.abs(r.path)
	watch := r.watch && rd.tr.dialer.MayWatch(path)
	if r.op == zkconn.GetNewChildren {
		call.ReadNew(path, r.since, watch)
		return
	}
	call.Read(r.op, path, watch)
}

// decode converts the server's reply into the read's result.
func (r Read) decode(a zkconn.Answer, err error) Got {
	g := Got{Err: err, Zxid: a.Zxid, watch: a.Watch}
	if err != nil || r.op == zkconn.Sync {
		return g
	}
	var stat zk.Stat
	ok := false
	switch r.op {
	case zkconn.GetData:
		g.Bytes, stat, ok = a.Data()
	case zkconn.GetChildren:
		g.Names, stat, ok = a.Children()
	case zkconn.GetNewChildren:
		var created []zkconn.Child
		g.Names, stat, created, ok = a.NewChildren()
		g.created = make(map[string]Got, len(created))
		for _, c := range created {
			g.created[c.Name] = Got{Bytes: c.Data, Stat: statOf(c.Stat), Zxid: a.Zxid}
		}
	default:
		stat, ok = a.Stat()
	}
	if !ok {
		g.Err = errMalformed
	}
	g.Stat = statOf(stat)
	return g
}

// watch performs a read and sets a watch. The channel is closed at the first change after the read,
// and is nil if no watch was set. A missing znode is reported only in Got.Err, not as an error.
func (rd *reader) watch(ctx context.Context, r Read) (Got, <-chan struct{}, error) {
	all := []Got{{}}
	r.watch = true
	rd.readAll(ctx, []Read{r}, all)
	err := all[0].Err
	if errors.Is(err, ErrNoNode) {
		return all[0], all[0].watch.Fired(), nil
	}
	return all[0], all[0].watch.Fired(), rd.wrapError(r, err)
}

// unwatch removes the data or creation watch on path. It does not wait for the reply.
func (rd *reader) unwatch(path string) { rd.tr.dialer.Forget(rd.root.abs(path)) }

// watchChildren lists a znode's children. The channel is closed when the list changes, and is nil
// if no watch was set.
func (rd *reader) watchChildren(ctx context.Context, path string, missing missingPolicy) (Children, <-chan struct{}, error) {
	got, changed, err := rd.watchOrCreation(ctx, ReadChildren(path), missing)
	return Children{Names: got.Names, Exists: got.Err == nil, Stat: got.Stat, Zxid: got.Zxid}, changed, err
}

// watchData reads a znode's data. The channel is closed when the data changes, and is nil if no
// watch was set.
func (rd *reader) watchData(ctx context.Context, path string, missing missingPolicy) (Data, <-chan struct{}, error) {
	got, changed, err := rd.watchOrCreation(ctx, ReadData(path), missing)
	return Data{Bytes: got.Bytes, Exists: got.Err == nil, Stat: got.Stat}, changed, err
}

// watchOrCreation is like the watch method. In addition, if the znode is missing and the policy is
// watchCreation, it watches for the znode's creation.
func (rd *reader) watchOrCreation(ctx context.Context, r Read, missing missingPolicy) (Got, <-chan struct{}, error) {
	got, changed, err := rd.watch(ctx, r)
	if err != nil || got.Err == nil || missing == noCreationWatch {
		return got, changed, err
	}
	again, changed, err := rd.watch(ctx, ReadExists(r.path))
	if err == nil && again.Err == nil { // the znode was just created, so trigger another read
		changed = alreadyFired
	}
	return got, changed, err
}

// A missingPolicy determines whether a read of a missing znode sets a watch for the znode's
// creation. If the znode is never created, such a watch leaks until the session ends. That case is
// common, because the names of worker instances and lock contenders are never reused.
type missingPolicy uint8

const (
	noCreationWatch missingPolicy = iota
	watchCreation
)

var alreadyFired = func() chan struct{} { c := make(chan struct{}); close(c); return c }()

const (
	// initialBatch and maxBatch are the initial and the maximum number of reads in a batch.
	initialBatch = 4
	maxBatch     = 256

	// maxBatchBytes is the approximate limit for the replies to one batch. On a slow connection,
	// larger replies could delay probes until the lease expires.
	maxBatchBytes = 1 << 20
)

// A batchSizer adapts the number of reads per batch to the size of the znodes. It starts small and
// doubles the size while the znodes are small. The zero value is ready to use, and it is safe for
// concurrent use.
type batchSizer struct{ n atomic.Int64 }

func (p *batchSizer) next() int { return int(cmp.Or(p.n.Load(), initialBatch)) }

// observe adjusts the batch size from the results of a batch.
func (p *batchSizer) observe(all []Got) {
	n, largest := p.next(), 1
	if len(all) >= n {
		n *= 2
	}
	for _, got := range all {
		largest = max(largest, len(got.Bytes))
	}
	p.n.Store(int64(max(1, min(n, maxBatchBytes/largest, maxBatch))))
}
