package coordinator

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/go-zookeeper/zk"

	"github.com/mwqueue/mw/coordinator/internal/zkconn"
	"github.com/mwqueue/mw/internal/sys/memoryreport"
)

// AnyVersion matches every version.
const AnyVersion int32 = -1

// Stat is the metadata of a znode.
type Stat struct {
	Czxid, Mzxid, Pzxid int64     // zxids of the creation, the last data change and the last child change
	Ctime, Mtime        time.Time // creation and modification time, by the server's clock
	Version             int32     // number of data changes
	Cversion            int32     // number of child changes
	Aversion            int32     // number of ACL changes
	EphemeralOwner      int64     // ID of the owning session; 0 for a persistent znode
	DataLength          int       // in bytes
	NumChildren         int
}

// Mode is the kind of znode to create.
type Mode uint8

// An ephemeral znode is deleted when its session ends. The server appends a ten-digit counter to
// the name of a sequential znode. Each parent has its own counter.
const (
	Persistent Mode = iota
	Ephemeral
	Sequential
	EphemeralSequential
)

func (m Mode) sequential() bool { return m == Sequential || m == EphemeralSequential }

var createFlags = [...]int32{
	Persistent:          0,
	Ephemeral:           zk.FlagEphemeral,
	Sequential:          zk.FlagSequence,
	EphemeralSequential: zk.FlagEphemeral | zk.FlagSequence,
}

// Get returns the data of a znode. The caller owns the returned slice.
func (s *Session) Get(ctx context.Context, path string) ([]byte, Stat, error) {
	got := s.reader.readOne(ctx, ReadData(path))
	return got.Bytes, got.Stat, got.Err
}

// Exists reports whether a znode exists.
func (s *Session) Exists(ctx context.Context, path string) (Stat, bool, error) {
	return s.reader.exists(ctx, path)
}

// Children returns the names of a znode's children, in no particular order. The caller owns the
// returned slice.
func (s *Session) Children(ctx context.Context, path string) ([]string, Stat, error) {
	got := s.reader.readOne(ctx, ReadChildren(path))
	return got.Names, got.Stat, got.Err
}

// Sync blocks until the connected server has caught up with the leader. Later reads reflect every
// write that was acknowledged to any client before the call.
func (s *Session) Sync(ctx context.Context, path string) error {
	_, err := libReadPath(ctx, s.reader, "sync", path, func(conn *zk.Conn, abs string) (string, error) {
		return conn.Sync(abs)
	})
	return err
}

// Create creates a znode and returns its path, including the sequence number for a sequential
// znode. Create does not retain data.
func (s *Session) Create(ctx context.Context, path string, data []byte, mode Mode) (string, error) {
	if err := cmp.Or(checkPath(path, mode.sequential()), checkData(data)); err != nil {
		return "", fmt.Errorf("create %s: %w", path, err)
	}
	acl, err := s.acls.forCreate(path)
	if err != nil {
		return "", fmt.Errorf("create %s: %w", path, err)
	}
	call := zkconn.NewCall(1)
	call.Create(s.reader.root.abs(path), data, acl, createFlags[mode])
	answer, err := s.tr.write(ctx, call)
	if err != nil {
		return "", fmt.Errorf("create %s: %w", path, s.acls.explain(err, parentOf(path), createRole))
	}
	created, ok := answer.Path()
	if !ok {
		return "", fmt.Errorf("create %s: %w", path, errMalformed)
	}
	return s.reader.root.rel(created), nil
}

// Set replaces the data of a znode if the version matches.
func (s *Session) Set(ctx context.Context, path string, data []byte, version int32) (Stat, error) {
	if err := cmp.Or(checkPath(path, false), checkData(data)); err != nil {
		return Stat{}, fmt.Errorf("set %s: %w", path, err)
	}
	call := zkconn.NewCall(1)
	call.Set(s.reader.root.abs(path), data, version)
	answer, err := s.tr.write(ctx, call)
	if err != nil {
		return Stat{}, fmt.Errorf("set %s: %w", path, s.acls.explain(err, path, writeRole))
	}
	stat, ok := answer.Stat()
	if !ok {
		return Stat{}, fmt.Errorf("set %s: %w", path, errMalformed)
	}
	return statOf(stat), nil
}

// Delete deletes a znode if the version matches and the znode has no children.
func (s *Session) Delete(ctx context.Context, path string, version int32) error {
	return s.writer.delete(ctx, path, version)
}

// parentOf returns the path of a znode's parent. The parent's ACL controls creating and deleting
// the znode.
func parentOf(at string) string { return path.Dir(at) }

func statOf(st zk.Stat) Stat {
	return Stat{
		Czxid: st.Czxid, Mzxid: st.Mzxid, Pzxid: st.Pzxid,
		Ctime: time.UnixMilli(st.Ctime), Mtime: time.UnixMilli(st.Mtime),
		Version: st.Version, Cversion: st.Cversion, Aversion: st.Aversion,
		EphemeralOwner: st.EphemeralOwner,
		DataLength:     int(st.DataLength), NumChildren: int(st.NumChildren),
	}
}

// membersPath lists the members of an ensemble, one "server.N=…" line each. It is outside any
// chroot.
const membersPath = "/zookeeper/config"

// Voters returns the number of voting members of the ensemble. It returns 0 if the service
// publishes no member list, as is the case for a standalone server.
func (s *Session) Voters(ctx context.Context) (int, error) {
	text, err := libReadPath(ctx, s.reader, "get", "/", func(conn *zk.Conn, _ string) ([]byte, error) {
		text, _, err := conn.Get(membersPath)
		return text, err
	})
	return countVoters(string(text)), err
}

func countVoters(config string) (n int) {
	for line := range strings.Lines(config) {
		line, _, _ = strings.Cut(strings.TrimSpace(line), ";")
		if strings.HasPrefix(line, "server.") && !strings.HasSuffix(line, ":observer") {
			n++
		}
	}
	return n
}

// A chrootPath is the prefix of all of a session's paths on the server. It is empty or has no trailing slash.
type chrootPath string

// abs prepends the chroot to a path, except to the server's report on its memory.
func (c chrootPath) abs(path string) string {
	if path == memoryreport.Path {
		return path
	}
	if path == "/" && c != "" {
		return string(c)
	}
	return string(c) + path
}

// rel strips the chroot from a path.
func (c chrootPath) rel(abs string) string {
	path := strings.TrimPrefix(abs, string(c))
	if path == "" {
		return "/"
	}
	return path
}

// These limits are checked before a request is sent. If a request exceeds the server's own limit (1
// MiB by default), the server closes the connection, and all other requests in flight are lost.
const (
	// MaxDataBytes limits the data of one znode.
	MaxDataBytes = 512 << 10

	// MaxMultiBytes and MaxMultiOps limit one multi. Bytes are counted by [Op.Size]. The fencing
	// check that [Term.Multi] and [Lock.Multi] add does not count.
	MaxMultiBytes = 512 << 10
	MaxMultiOps   = 500
)

const (
	// maxFrameBytes limits the replies that the client library decodes, such as an ACL or the
	// member list. The library allocates a buffer of this size per connection. Package zkconn
	// decodes all other replies and has its own limit.
	maxFrameBytes = 256 << 10

	// maxInFlight limits a session's outstanding requests; further callers block. A batch of reads
	// counts as one request. More than 64 concurrent requests only increase latency.
	maxInFlight = 256

	// opOverhead is the size of an operation in a multi without path and data:
	// header (9), lengths (8), ACL (31), flags or version (4).
	opOverhead = 9 + 8 + 31 + 4
)

func checkData(data []byte) error {
	if len(data) > MaxDataBytes {
		return fmt.Errorf("%w: %d bytes of data, at most %d", ErrTooLarge, len(data), MaxDataBytes)
	}
	return nil
}

func checkMulti(ops []Op) error { return checkMultiOf(ops, MaxMultiOps) }

// checkMultiOf is like checkMulti, but allows maxOps operations.
func checkMultiOf(ops []Op, maxOps int) error {
	if len(ops) > maxOps {
		return fmt.Errorf("%w: %d operations in a multi, at most %d", ErrTooLarge, len(ops), maxOps)
	}
	size := 0
	for i, op := range ops {
		size += op.Size()
		if err := checkPath(op.path, op.mode.sequential()); err != nil {
			return &MultiError{Index: i, Op: op, Err: err}
		}
	}
	if size > MaxMultiBytes {
		return fmt.Errorf("%w: multi of %d bytes, at most %d", ErrTooLarge, size, MaxMultiBytes)
	}
	return nil
}

// CheckPath returns an error that wraps [ErrInvalidPath] if path is not a valid znode path. All
// methods that take a path perform this check themselves.
func CheckPath(path string) error { return checkPath(path, false) }

// checkPath validates a path by the server's rules. A path must be absolute and valid UTF-8, and
// must not contain control characters or elements that are empty, "." or "..". A sequential path
// may end in a slash, because the server appends digits.
func checkPath(path string, sequential bool) error {
	if path == "/" || isPlainPath(path) {
		return nil
	}
	rest, ok := strings.CutPrefix(path, "/")
	if !ok || !utf8.ValidString(path) || strings.ContainsFunc(path, isForbiddenRune) {
		return fmt.Errorf("%w %.100q", ErrInvalidPath, path)
	}
	if sequential {
		rest += "0"
	}
	for name := range strings.SplitSeq(rest, "/") {
		if name == "" || name == "." || name == ".." {
			return fmt.Errorf("%w %.100q", ErrInvalidPath, path)
		}
	}
	return nil
}

// isPlainPath is the fast path of checkPath. It reports whether path is absolute, consists of printable
// ASCII, and has no name that is empty or starts with a dot.
func isPlainPath(path string) bool {
	if path == "" || path[0] != '/' {
		return false
	}
	for i := 1; i < len(path); i++ {
		if c := path[i]; c < ' ' || c > '~' || (c == '/' || c == '.') && path[i-1] == '/' {
			return false
		}
	}
	return path[len(path)-1] != '/'
}

// isForbiddenRune reports whether ZooKeeper's PathUtils.validatePath rejects r.
func isForbiddenRune(r rune) bool {
	return r <= 0x1f || r >= 0x7f && r <= 0x9f || r >= 0xd800 && r <= 0xf8ff || r >= 0xfff0 && r <= 0xffff
}
