package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"time"
)

// A watermark identifies a record group that the log must contain. It is written periodically,
// without a sync. It lets recovery detect that the end of the log was lost, even if the remaining
// data looks valid.
type watermark struct {
	seq   uint64 // sequence number of a synced record group
	clean bool   // that group is the last, and the log was closed cleanly
}

const watermarkMagic = 0x6d777731

func (w watermark) encode() []byte {
	b := make([]byte, sector)
	binary.BigEndian.PutUint32(b, watermarkMagic)
	binary.BigEndian.PutUint64(b[8:], w.seq)
	if w.clean {
		b[16] = 1
	}
	binary.BigEndian.PutUint32(b[4:], crc32.Checksum(b[8:], castagnoli()))
	return b
}

func decodeWatermark(b []byte) (watermark, bool) {
	if len(b) < sector || binary.BigEndian.Uint32(b) != watermarkMagic ||
		crc32.Checksum(b[8:sector], castagnoli()) != binary.BigEndian.Uint32(b[4:]) {
		return watermark{}, false
	}
	return watermark{seq: binary.BigEndian.Uint64(b[8:]), clean: b[16] == 1}, true
}

// openWatermark reads or creates the watermark file.
func (l *Log) openWatermark() (watermark, error) {
	name := l.dir.file(watermarkFile)
	b, err := readFile(l.dir.fs, name)
	if errors.Is(err, fs.ErrNotExist) {
		err = l.dir.replaceFile(watermarkFile, make([]byte, sector))
	}
	if err != nil {
		return watermark{}, err
	}
	mark, ok := decodeWatermark(b)
	l.recovered.Unmarked = !ok
	l.markFile, err = l.dir.fs.Open(name)
	return mark, err
}

// Mark updates the WATERMARK file if the log has grown since the last update. Append also does this
// periodically. Call Mark while the log is idle, so that the watermark covers the newest appends.
func (l *Log) Mark() error {
	seq := l.lastSeq()
	l.markedAt = time.Now()
	if seq == l.marked {
		return nil
	}
	if _, err := l.markFile.WriteAt(watermark{seq: seq}.encode(), 0); err != nil {
		return l.fail(fmt.Errorf("write watermark: %w", err))
	}
	l.marked = seq
	return nil
}

// markSynced writes a watermark and syncs it.
func (l *Log) markSynced(w watermark) error {
	_, err := l.markFile.WriteAt(w.encode(), 0)
	if err == nil {
		err = l.markFile.Datasync()
	}
	if err != nil {
		return fmt.Errorf("write watermark: %w", err)
	}
	l.marked, l.markedAt = w.seq, time.Now()
	return nil
}
