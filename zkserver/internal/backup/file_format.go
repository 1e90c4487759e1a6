// Package backup writes and reads backup files, and restores them to a data directory from which a
// server can start.
//
//	b, err := backup.Read(file)
//	err = b.Restore("data")
//
// # Format
//
// A backup holds the replicated state at one zxid, as encoded by package snapshot:
//
//	"mw back" | version 1B = 1 | time 8B, ms | snapshot | CRC-32C 4B of all preceding bytes
//
// Integers are big-endian.
package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"time"

	"github.com/mwqueue/mw/zkserver/internal/snapshot"
	"github.com/mwqueue/mw/zkserver/tree"
)

const (
	magic    = "mw back\x01" // the last byte is the format's version
	headSize = len(magic) + 8
)

// castagnoli returns the CRC-32C table, which is built on first use.
func castagnoli() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) }

// ErrInvalid means that a file is not a backup, or is corrupt.
var ErrInvalid = errors.New("zkserver: invalid backup")

// Write writes a backup to w. The ms parameter is the time of the last transaction, in milliseconds
// since 1970. The writeState callback writes the encoded state. Write fails if ctx is canceled.
func Write(ctx context.Context, w io.Writer, ms int64, writeState func(io.Writer) error) error {
	w = contextWriter{ctx, w}
	sum := crc32.New(castagnoli())
	out := io.MultiWriter(w, sum)
	head := binary.BigEndian.AppendUint64([]byte(magic), uint64(ms))
	if _, err := out.Write(head); err != nil {
		return err
	}
	if err := writeState(out); err != nil {
		return fmt.Errorf("zkserver: backup: %w", err)
	}
	_, err := w.Write(binary.BigEndian.AppendUint32(nil, sum.Sum32()))
	return err
}

// A contextWriter is a writer that fails once its context is done.
type contextWriter struct {
	ctx context.Context
	w   io.Writer
}

func (w contextWriter) Write(p []byte) (int, error) {
	if w.ctx.Err() != nil {
		return 0, context.Cause(w.ctx)
	}
	return w.w.Write(p)
}

// A Backup is the content of a backup file.
type Backup struct {
	Time time.Time  // time of the last transaction, by the server's clock
	Zxid int64      // zxid of the last transaction
	Tree *tree.Tree // must not be changed, but may be replaced by a tree with the same ephemeral znodes

	state snapshot.State
}

// Sessions returns the number of sessions in the backup.
func (b *Backup) Sessions() int { return b.state.Sessions.Len() }

// epochsAhead is the number of leader epochs by which EndSessions advances the zxid. It exceeds the
// number of epochs that an ensemble can start between a backup and a restore.
const epochsAhead = 1 << 16

// maxAgeEpochs limits the epochs that EndSessions adds for the backup's age, at one per second. These
// epochs put a second restore of a backup ahead of the first, so that zxids and fencing tokens still
// increase.
const maxAgeEpochs = 1 << 25

// EndSessions removes all sessions and their ephemeral znodes. It also advances the zxid beyond any
// zxid that clients may have seen since the backup. Reconnecting clients then get a session expiry
// and start over. Otherwise a client would continue with state that does not match the restored
// tree.
func (b *Backup) EndSessions() {
	var age int64
	if b.Time.UnixMilli() > 0 { // a backup without transactions has no time
		age = min(max(int64(time.Since(b.Time)/time.Second), 0), maxAgeEpochs)
	}
	zxid := (b.Zxid>>32 + epochsAhead + age) << 32
	for _, s := range slices.Collect(b.state.Sessions.All()) {
		zxid++
		b.Tree.Apply(tree.Txn{Zxid: zxid, Time: b.Time.UnixMilli(), Session: int64(s.ID), Op: tree.CloseSession{}})
		b.state.Sessions.Remove(s.ID)
	}
	b.Zxid, b.state.Zxid = zxid, zxid
}

// Read reads a whole backup into memory and verifies it. If the backup is corrupt, the error wraps
// [ErrInvalid].
func Read(r io.Reader) (*Backup, error) {
	sum := crc32.New(castagnoli())
	in := io.TeeReader(r, sum)
	var head [headSize]byte
	if _, err := io.ReadFull(in, head[:]); err != nil || !bytes.HasPrefix(head[:], []byte(magic[:len(magic)-1])) {
		return nil, fmt.Errorf("%w: the file was not created by mw server backup", ErrInvalid)
	}
	if v := head[len(magic)-1]; v != magic[len(magic)-1] {
		return nil, fmt.Errorf("%w: unsupported format version %d; this program supports version %d", ErrInvalid, v, magic[len(magic)-1])
	}
	state, err := snapshot.Read(in)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	var foot [4]byte
	if _, err := io.ReadFull(r, foot[:]); err != nil || binary.BigEndian.Uint32(foot[:]) != sum.Sum32() {
		return nil, fmt.Errorf("%w: the checksum at its end is wrong or missing", ErrInvalid)
	}
	ms := int64(binary.BigEndian.Uint64(head[len(magic):]))
	return &Backup{Time: time.UnixMilli(ms), Zxid: state.Zxid, Tree: state.Tree, state: state}, nil
}
