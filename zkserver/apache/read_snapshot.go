package apache

import (
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/mwqueue/mw/zkserver/wire"
)

const (
	snapshotMagic = "ZKSN"
	logMagic      = "ZKLG"
	fileVersion   = 2
)

// readSnapshot reads a whole snapshot file. The error wraps ErrDamaged if the caller should try an
// older snapshot.
func readSnapshot(path string) (*State, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var r io.Reader = f
	switch {
	case strings.HasSuffix(path, ".snappy"):
		return nil, fmt.Errorf("%w: %s: snappy compression is not supported: unset snapshot.compression.method or set it to gz, and let Apache ZooKeeper write a new snapshot", ErrDamaged, path)
	case strings.HasSuffix(path, ".gz"):
		if r, err = gzip.NewReader(f); err != nil {
			return nil, fmt.Errorf("%w: %s: %w", ErrDamaged, path, err)
		}
	}
	s := newStream(r)
	state := s.snapshot()
	if s.err == nil {
		s.err = state.check()
	}
	if s.err != nil {
		return nil, fmt.Errorf("%w: %s: offset %d: %w", ErrDamaged, path, s.off, s.err)
	}
	return state, nil
}

func (s *stream) snapshot() *State {
	s.fileHeader(snapshotMagic)
	state := newState()
	for range s.int32() {
		session, timeout := s.int64(), s.int32()
		if s.err != nil {
			return nil
		}
		state.Sessions[session] = timeout
	}
	acls := map[int64][]wire.ACL{-1: openACL()}
	for range s.int32() {
		number := s.int64()
		acls[number] = s.acl()
		if s.err != nil {
			return nil
		}
	}
	for {
		path := s.string()
		if s.err != nil || path == "/" {
			break
		}
		s.znode(state, path, acls)
	}
	s.verifyChecksum()
	return state
}

func (s *stream) fileHeader(magic string) {
	var head [4]byte
	s.fill(head[:])
	version, _ := s.int32(), s.int64()
	if s.err == nil && (string(head[:]) != magic || version != fileVersion) {
		s.err = fmt.Errorf("missing the header of an Apache ZooKeeper 3.x file (%s, version %d)", magic, fileVersion)
	}
}

func (s *stream) znode(state *State, path string, acls map[int64][]wire.ACL) {
	z := &Znode{Path: path, Data: s.bytes()}
	number := s.int64()
	z.Czxid, z.Mzxid, z.Ctime, z.Mtime = s.int64(), s.int64(), s.int64(), s.int64()
	z.Version, z.Creates, z.Aversion = s.int32(), s.int32(), s.int32()
	z.setOwner(s.int64())
	if _, alive := state.Sessions[z.Session]; !alive && z.Session&^maxTTL == oldTTLMark {
		z.Lifetime, z.Session, z.TTL = TTL, 0, z.Session&maxTTL // written with emulate353TTLNodes
	}
	z.Pzxid = s.int64()
	if path == "" {
		z.Path = "/"
	}
	// The ACL table is written before the znodes. A znode that was created after the table was
	// written may have an ACL number that the table lacks.
	var known bool
	z.ACL, known = acls[number]
	z.noACL = !known
	if state.Znodes[z.Path] != nil && s.err == nil {
		s.err = fmt.Errorf("%q occurs twice", z.Path)
	}
	state.Znodes[z.Path] = z
}

// verifyChecksum reads the snapshot's checksum and compares it with the bytes read so far.
func (s *stream) verifyChecksum() {
	sum := int64(s.sum.Sum32())
	if want, end := s.int64(), s.string(); s.err == nil && (sum != want || end != "/") {
		s.err = fmt.Errorf("the checksum is %#x, but the file has %#x", sum, want)
	}
}
