package output

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// An array can have millions of elements, most of which print little or nothing. Their outcomes are
// therefore appended to a few logs per array, instead of one file per element:
//
//	T.task-0000000042.18a1b2c3d4e5f607.elements
//
// A log is a sequence of chunks, each holding the elements of one report. A chunk that was
// truncated by a crash or a full disk marks the end of the log.
//
//	+-----------+----------+---------+---------+----------------------------------+
//	| bytes 4B  | first 4B | last 4B | CRC 4B  | instance, elements …             |
//	+-----------+----------+---------+---------+----------------------------------+
//
// first and last are the lowest and highest element positions in the chunk. Header fields are
// big-endian, and the remaining integers are varints. Short output is stored in the log. Long
// output is stored in files, like the output of a task.

const (
	elementsStream = "elements" // the file name suffix of an element log

	// maxLog is the size at which a new log is started.
	maxLog = 8 << 20

	chunkHeader = 16

	// lookupWindow is the number of elements that are looked up in one pass over the element logs.
	lookupWindow = 10_000

	// maxLogs limits the number of arrays in activeLogs.
	maxLogs = 100
)

// Element is the outcome of one attempt of an array element.
type Element struct {
	Position int
	Number   int // attempt number, starting at 1
	Started  time.Time
	Took     time.Duration

	CPUMillis, PeakMemory int64 // see [task.Attempt]; used only if Record is nil

	// Record is nil if the element succeeded without any output. If Record.Stdout or Record.Stderr
	// holds only part of a stream, the full stream is in a file.
	Record *task.Attempt
}

// activeLogs tracks the log that is currently being appended to for each array.
type activeLogs struct {
	mu    sync.Mutex
	names map[string]string // name of the log file, by znode tree and task ID
}

// KeepElements stores the outcomes of one or more elements of an array. A full disk is logged only
// once.
func (s *Store) KeepElements(tree string, id task.ID, instance string, elements []Element) {
	chunk := appendChunk(nil, instance, elements)
	if err := s.appendLog(tree+"."+string(id)+".", chunk); err != nil {
		s.Added(err.Error())
		return
	}
	s.Added("", int64(len(chunk)))
	if slices.ContainsFunc(elements, func(e Element) bool { return e.Record != nil }) {
		s.readers.expectElements(Attempt{Tree: tree, Task: id}.file(elementsStream), rangesOf(elements), time.Now())
	}
	s.pruneIfFull()
}

// rangesOf returns the elements' positions as sorted, contiguous ranges.
func rangesOf(elements []Element) (ranges []array.Range) {
	positions := make([]int, len(elements))
	for i, e := range elements {
		positions[i] = e.Position
	}
	slices.Sort(positions)
	for _, p := range positions {
		if n := len(ranges); n > 0 && p <= ranges[n-1].Last+1 {
			ranges[n-1].Last = p
			continue
		}
		ranges = append(ranges, array.Range{First: p, Last: p})
	}
	return ranges
}

// appendLog appends a chunk to the current log of the array with the given file name prefix.
func (s *Store) appendLog(prefix string, chunk []byte) error {
	s.logs.mu.Lock()
	defer s.logs.mu.Unlock()
	name := s.logs.names[prefix]
	if name == "" {
		if len(s.logs.names) >= maxLogs || s.logs.names == nil {
			s.logs.names = make(map[string]string)
		}
		name = fmt.Sprintf("%s%016x.%s", prefix, time.Now().UnixNano(), elementsStream)
		s.logs.names[prefix] = name
	}
	f, err := s.dir.Load().OpenFile(name, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(chunk)
	info, statErr := f.Stat()
	if err = errors.Join(err, statErr, f.Close()); err != nil || info.Size() >= maxLog {
		delete(s.logs.names, prefix)
	}
	return err
}

func appendChunk(b []byte, instance string, elements []Element) []byte {
	start := len(b)
	b = append(b, make([]byte, chunkHeader)...)
	b = appendBytes(b, []byte(instance))
	first, last := elements[0].Position, elements[0].Position
	for _, e := range elements {
		first, last = min(first, e.Position), max(last, e.Position)
		b = binary.AppendUvarint(b, uint64(e.Position))
		b = binary.AppendUvarint(b, uint64(e.Number))
		b = binary.AppendVarint(b, e.Started.UnixMicro())
		b = binary.AppendVarint(b, e.Took.Microseconds())
		if e.Record == nil {
			b = append(appendBytes(b, e.usageRecord()), 0, 0)
			continue
		}
		r := *e.Record
		r.Stdout, r.Stderr, r.Worker, r.Addr, r.Store = nil, nil, "", "", ""
		b = appendBytes(b, r.Encode())
		b = appendBytes(b, e.Record.Stdout)
		b = appendBytes(b, e.Record.Stderr)
	}
	header := b[start:]
	binary.BigEndian.PutUint32(header, uint32(len(header)-chunkHeader))
	binary.BigEndian.PutUint32(header[4:], uint32(first))
	binary.BigEndian.PutUint32(header[8:], uint32(last))
	binary.BigEndian.PutUint32(header[12:], crc32.ChecksumIEEE(header[chunkHeader:]))
	return b
}

// usageRecord encodes the usage of an element without a Record. It is nil if nothing was measured.
func (e Element) usageRecord() []byte {
	if e.PeakMemory == 0 {
		return nil
	}
	return task.Attempt{Outcome: task.OutcomeDone, CPUMillis: e.CPUMillis, PeakMemory: e.PeakMemory}.Encode()
}

func appendBytes(b, data []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(data))), data...)
}
