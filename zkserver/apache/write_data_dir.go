package apache

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/adler32"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/zkserver/wire"
)

// Write creates a data directory from which Apache ZooKeeper can start, and returns the name of the
// snapshot file. It also writes an empty log to show that no transactions are missing; see
// [ErrNoLog]. dir must not contain snapshots or logs yet. Each file is written atomically and
// durably, and the snapshot is written last. Only this process's account can read the files, because they contain secrets.
func Write(dir string, s *State) (name string, err error) {
	dir = filepath.Join(dir, versionDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	for _, prefix := range []string{"snapshot.", "log."} {
		existing, err := list(dir, prefix)
		if err != nil {
			return "", err
		}
		if len(existing) > 0 {
			return "", fmt.Errorf("%s already exists: use an empty directory", existing[0].path)
		}
	}
	log := filepath.Join(dir, fmt.Sprintf("log.%x", s.Zxid))
	if err := writeFile(log, writeLogHeader); err != nil {
		return "", err
	}
	name = filepath.Join(dir, fmt.Sprintf("snapshot.%x", s.Zxid))
	if err := writeFile(name, func(w io.Writer) error { return writeSnapshot(w, s) }); err != nil {
		return "", errors.Join(err, os.Remove(log))
	}
	return name, nil
}

// writeFile atomically and durably creates a file with the content that fill writes.
func writeFile(name string, fill func(io.Writer) error) error {
	f, err := os.OpenFile(name+".tmp", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	if err := errors.Join(fill(f), f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	if err := os.Rename(f.Name(), name); err != nil {
		return err
	}
	return filetree.SyncDir(filepath.Dir(name))
}

// writeLogHeader writes a log file that consists of only a header. Apache ZooKeeper reads such a
// file as an empty log (FileTxnIterator.next).
func writeLogHeader(w io.Writer) error {
	_, err := w.Write(fileHeader(logMagic))
	return err
}

// fileHeader returns the header of a snapshot or log file. The database ID is -1, and readers never
// check it.
func fileHeader(magic string) []byte {
	b := append([]byte(nil), magic...)
	b = binary.BigEndian.AppendUint32(b, fileVersion)
	return wire.AppendInt64(b, -1)
}

// writeSnapshot writes a snapshot in the format given in the package doc. It omits the digest,
// which Apache ZooKeeper adds to its next snapshot.
func writeSnapshot(dst io.Writer, s *State) error {
	sum := adler32.New()
	w := bufio.NewWriterSize(io.MultiWriter(dst, sum), 1<<20)
	b := wire.AppendInt32(fileHeader(snapshotMagic), int32(len(s.Sessions)))
	for _, session := range slices.Sorted(maps.Keys(s.Sessions)) {
		b = wire.AppendInt64(b, session)
		b = wire.AppendInt32(b, s.Sessions[session])
	}
	numbers, b := appendACLs(b, s)
	w.Write(b)
	// Lexical order puts parents before their children, as Apache ZooKeeper requires.
	for _, path := range slices.Sorted(maps.Keys(s.Znodes)) {
		b = appendZnode(b[:0], s.Znodes[path], numbers)
		w.Write(b)
	}
	w.Write(wire.AppendString(nil, "/"))
	if err := w.Flush(); err != nil {
		return err
	}
	_, err := dst.Write(wire.AppendString(wire.AppendInt64(nil, int64(sum.Sum32())), "/"))
	return err
}

// appendACLs numbers the distinct ACLs from 1 and appends the ACL table to b. It returns a map from
// each ACL's aclKey to its number.
func appendACLs(b []byte, s *State) (map[string]int64, []byte) {
	numbers := map[string]int64{}
	var lists []byte
	for _, path := range slices.Sorted(maps.Keys(s.Znodes)) {
		key := aclKey(s.Znodes[path].ACL)
		if numbers[key] == 0 {
			numbers[key] = int64(len(numbers) + 1)
			lists = append(wire.AppendInt64(lists, numbers[key]), key...)
		}
	}
	b = wire.AppendInt32(b, int32(len(numbers)))
	return numbers, append(b, lists...)
}

// aclKey returns the encoding of an ACL list, for use as a map key.
func aclKey(acl []wire.ACL) string {
	b := wire.AppendInt32(nil, int32(len(acl)))
	for i := range acl {
		b = acl[i].Append(b)
	}
	return string(b)
}

func appendZnode(b []byte, z *Znode, numbers map[string]int64) []byte {
	path := z.Path
	if path == "/" {
		path = ""
	}
	b = wire.AppendString(b, path)
	b = wire.AppendBytes(b, z.Data)
	b = wire.AppendInt64(b, numbers[aclKey(z.ACL)])
	for _, v := range []int64{z.Czxid, z.Mzxid, z.Ctime, z.Mtime} {
		b = wire.AppendInt64(b, v)
	}
	for _, v := range []int32{z.Version, z.Creates, z.Aversion} {
		b = wire.AppendInt32(b, v)
	}
	b = wire.AppendInt64(b, z.owner())
	return wire.AppendInt64(b, z.Pzxid)
}
