package apache

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/adler32"
	"io"
	"math"
	"os"

	"github.com/mwqueue/mw/zkserver/wire"
)

// A logReader reads log files and applies their transactions in order.
type logReader struct {
	*replayer
	last      int64           // the newest zxid in the log or the snapshot
	end       int64           // the newest zxid in the log
	broken    string          // describes where a log file broke off after the last transaction read, or ""
	unreached map[int64]error // errors of the corrupt snapshots that are newer than the log read so far, by zxid
}

// readLog applies the transactions of a log file that are newer than the state. The last
// transaction may be incomplete even if later files exist, because a killed server continues in a
// new file. Any resulting gap is detected in the next file.
func (f *logReader) readLog(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return f.readFrom(file, path)
}

func (f *logReader) readFrom(r io.ReadSeeker, path string) error {
	s := newStream(r)
	s.fileHeader(logMagic)
	if errors.Is(s.err, io.ErrUnexpectedEOF) {
		f.Warnings = append(f.Warnings, fmt.Sprintf("%s: skipped because it is empty", path))
		return nil
	}
	for s.err == nil {
		start := s.off
		record := s.transaction()
		switch {
		case s.err == nil && record != nil:
			if err := f.applyRecord(record); err != nil {
				return fmt.Errorf("%s: offset %d: %w", path, start, err)
			}
		case s.err == nil && s.restIsZero():
			return nil
		case s.err == nil, errors.Is(s.err, io.ErrUnexpectedEOF), s.restIsZero():
			return f.warnSkippedTail(r, path, start, s.err != nil)
		default:
			return fmt.Errorf("%w: %s: offset %d: %w", ErrDamaged, path, start, s.err)
		}
	}
	return fmt.Errorf("%w: %s: offset %d: %w", ErrDamaged, path, s.off, s.err)
}

// warnSkippedTail adds a warning that the rest of a log file, from the start offset onward, is
// skipped. The cut parameter is true if the log breaks off with a truncated transaction, and false
// if it breaks off with a run of zeros. Such a break is not an error, even if complete transactions
// follow. A power failure can leave such a file, and Apache ZooKeeper also stops reading the file
// at the break (FileTxnIterator.next).
func (f *logReader) warnSkippedTail(r io.ReadSeeker, path string, start int64, cut bool) error {
	if _, err := r.Seek(start, io.SeekStart); err != nil {
		return err
	}
	rest, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	const damaged = "Unless the server is running or lost power, the file is damaged and those writes were acknowledged: import the data of another member"
	var what string
	switch zxid := lastZxidIn(rest); {
	case zxid > f.end:
		what = fmt.Sprintf("the log breaks off; the rest, up to transaction %#x, is skipped. %s", zxid, damaged)
	case cut:
		what = "skipped a truncated transaction, which was never acknowledged"
	default:
		what = "the log breaks off; the rest is skipped. " + damaged
	}
	f.broken = fmt.Sprintf("%s breaks off at offset %d", path, start)
	f.Warnings = append(f.Warnings, fmt.Sprintf("%s: offset %d: %s", path, start, what))
	return nil
}

// lastZxidIn returns the zxid of the last byte sequence in b that is framed like a transaction, or
// 0. It verifies no checksums, so it runs in linear time on any input.
func lastZxidIn(b []byte) (zxid int64) {
	const head, zxidAt, least = 8 + 4, 8 + 4, 8 + 4 + 8 + 8 + 4 // sizes and offsets from the log format in doc.go
	for ; len(b) > head+least; b = b[1:] {
		sum, size := binary.BigEndian.Uint64(b), uint64(binary.BigEndian.Uint32(b[8:]))
		if sum == 0 || sum > math.MaxUint32 || size < least || head+size >= uint64(len(b)) || b[head+size] != 'B' {
			continue
		}
		zxid = int64(binary.BigEndian.Uint64(b[head+zxidAt:]))
		b = b[head+size:]
	}
	return zxid
}

// transaction reads one transaction record. At the end of the log, it returns nil and does not set
// s.err. The log ends at the end of the file or at the start of the zero padding.
func (s *stream) transaction() []byte {
	if _, err := s.r.Peek(1); err == io.EOF {
		return nil
	}
	sum := s.int64()
	record := s.bytes()
	if s.err != nil {
		return nil
	}
	if len(record) == 0 {
		if sum != 0 {
			s.err = errors.New("a transaction without a record")
		}
		return nil
	}
	if got := int64(adler32.Checksum(record)); got != sum {
		s.err = fmt.Errorf("the checksum is %#x, but the file has %#x", got, sum)
		return nil
	}
	s.fill(s.buf[:1])
	if s.err == nil && s.buf[0] != 'B' {
		s.err = errors.New("a transaction lacks its end marker")
	}
	return record
}

// restIsZero reports whether the rest of the file is zero padding.
func (s *stream) restIsZero() bool {
	for {
		b, err := s.r.ReadByte()
		if err != nil || b != 0 {
			return err == io.EOF
		}
	}
}

// applyRecord applies a transaction unless the state already includes it.
func (f *logReader) applyRecord(record []byte) error {
	d := wire.NewDecoder(record)
	h, err := decodeHeader(&d)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	why := cmp.Or(f.broken, "is a log file missing, or in another dataLogDir?")
	f.end, f.broken = h.zxid, ""
	delete(f.unreached, h.zxid)
	if h.zxid <= f.last {
		return nil
	}
	if beginsEpoch := h.zxid>>32 > f.last>>32 && uint32(h.zxid) <= 1; h.zxid != f.last+1 && !beginsEpoch {
		return fmt.Errorf("%w: transaction %#x follows %#x: the transactions in between are missing; %s", ErrDamaged, h.zxid, f.last, why)
	}
	f.last = h.zxid
	return f.replay(h, &d)
}
