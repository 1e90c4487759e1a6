package output

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/worker/guard"
)

// chunkReader decodes the payload of one chunk of an element log. After a decoding error, it has no
// data left.
type chunkReader struct{ b []byte }

func (r *chunkReader) int(read func([]byte) (int64, int)) int64 {
	v, n := read(r.b)
	if n <= 0 {
		r.b = nil
		return 0
	}
	r.b = r.b[n:]
	return v
}

func uvarint(b []byte) (int64, int) {
	v, n := binary.Uvarint(b)
	return int64(v), n
}

func (r *chunkReader) bytes() []byte {
	n := r.int(uvarint)
	if n < 0 || n > int64(len(r.b)) {
		r.b = nil
		return nil
	}
	b := r.b[:n]
	r.b = r.b[n:]
	return b
}

// logEntry locates an array element's record in an element log.
type logEntry struct {
	log      *os.File
	at       int64 // offset of the encoded record
	size     int64 // length of the record and its output; 0 if the element was not found
	instance string
	Element
}

// An entryVisitor receives an entry with its encoded record and its stderr, which are valid only during the call.
type entryVisitor func(e logEntry, record, stderr []byte)

// readLog visits the entries of an element log whose positions are in the given range, oldest first.
func readLog(log *os.File, of array.Range, visit entryVisitor) error {
	header := make([]byte, chunkHeader)
	var payload []byte
	for at := int64(0); ; {
		if _, err := log.ReadAt(header, at); err != nil {
			return ignoreEOF(err)
		}
		size := int64(binary.BigEndian.Uint32(header))
		from, to := int(binary.BigEndian.Uint32(header[4:])), int(binary.BigEndian.Uint32(header[8:]))
		at += chunkHeader
		if from <= of.Last && to >= of.First {
			info, err := log.Stat()
			if err != nil || at+size > info.Size() { // truncated chunk
				return err
			}
			payload = slices.Grow(payload[:0], int(size))[:size]
			if _, err := log.ReadAt(payload, at); err != nil {
				return ignoreEOF(err)
			}
			if crc32.ChecksumIEEE(payload) != binary.BigEndian.Uint32(header[12:]) {
				return nil
			}
			readChunk(log, at, payload, of, visit)
		}
		at += size
	}
}

func ignoreEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func readChunk(log *os.File, at int64, payload []byte, of array.Range, visit entryVisitor) {
	r := chunkReader{payload}
	instance := string(r.bytes())
	for len(r.b) > 0 {
		e := logEntry{log: log, instance: instance, Element: Element{
			Position: int(r.int(uvarint)), Number: int(r.int(uvarint)),
			Started: time.UnixMicro(r.int(binary.Varint)).UTC(), Took: time.Duration(r.int(binary.Varint)) * time.Microsecond,
		}}
		e.at = at + int64(len(payload)-len(r.b))
		before := len(r.b)
		record, _, stderr := r.bytes(), r.bytes(), r.bytes()
		e.size = int64(before - len(r.b))
		if of.First <= e.Position && e.Position <= of.Last {
			visit(e, record, stderr)
		}
	}
}

// record reads the element's complete attempt record.
func (e logEntry) record() (task.Attempt, error) {
	plain := task.Attempt{Outcome: task.OutcomeDone}
	if e.size > 3 {
		data := make([]byte, e.size)
		if _, err := e.log.ReadAt(data, e.at); err != nil {
			return plain, err
		}
		r := chunkReader{data}
		plain = task.ParseAttempt(r.bytes())
		plain.Stdout, plain.Stderr = r.bytes(), r.bytes()
	}
	if plain.Started.IsZero() && plain.Outcome == task.OutcomeDone { // A record of the usage alone has no times.
		plain.Started, plain.Ended = e.Started, e.Started.Add(e.Took)
	}
	plain.Worker = e.instance
	return plain, nil
}

// elementLogs opens an array's logs, including those of other workers in the shared directory. Each
// directory's logs are ordered oldest first.
func (s *Store) elementLogs(of Attempt) (logs []*os.File, closeAll func()) {
	dirs := []string{s.cfg.Dir}
	if s.cfg.Shared != "" {
		dirs = append(s.readableDirs(), s.cfg.Dir)
	}
	for _, dir := range dirs {
		entries, _ := os.ReadDir(dir) // sorted by name, which is also by age
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), of.Tree+"."+string(of.Task)+".") && strings.HasSuffix(e.Name(), "."+elementsStream) {
				if f, err := os.Open(filepath.Join(dir, e.Name())); err == nil {
					logs = append(logs, f)
				}
			}
		}
	}
	return logs, func() {
		for _, f := range logs {
			_ = f.Close()
		}
	}
}

// elementLine is the JSON line that precedes an element's output in a response.
type elementLine struct {
	Element int   `json:"element"` // position in the array
	Number  int   `json:"attempt"`
	Gone    int64 `json:"gone,omitempty"` // bytes of output that were discarded
	task.Attempt
}

// getElements serves a range of array elements. For each element it sends a JSON line with the
// record, followed by as many bytes of output as the record declares. With the query "records=1",
// only the JSON lines are sent. For the query "failures=N", see writeFailures.
func (s *Store) getElements(rw http.ResponseWriter, r *http.Request) {
	unit, cancelled, ok := array.ParseUnit(r.PathValue("unit"))
	if !ok || cancelled {
		http.Error(rw, "want /output/task-0000000042.100-199, or /output/<task>/<attempt>/<stdout|stderr>", http.StatusBadRequest)
		return
	}
	rw.Header().Set("Content-Type", "application/octet-stream")
	of, ok := s.served(unit.Task.TaskID(), 0)
	if !ok {
		return
	}
	query, whole := r.URL.Query(), false
	done := s.readers.beginElements(of.file(elementsStream), unit.Range, time.Now())
	defer func() { done(whole, time.Now()) }()
	logs, closeAll := s.elementLogs(of)
	defer closeAll()
	out := bufio.NewWriterSize(rw, 64<<10)
	var err error
	most, _ := strconv.Atoi(query.Get("failures"))
	onlyRecords := query.Get("records") == "1"
	if most > 0 {
		err = writeFailures(out, logs, unit.Range, min(most, maxFailures))
		unit.Last = -1 // skip the loop below
	}
	for first := unit.First; first <= unit.Last && err == nil; first += lookupWindow {
		elements := make([]logEntry, min(lookupWindow, unit.Last-first+1))
		window := array.Range{First: first, Last: first + len(elements) - 1}
		// Later attempts overwrite earlier ones.
		keepLast := func(e logEntry, _, _ []byte) { elements[e.Position-first] = e }
		for _, log := range logs {
			err = errors.Join(err, readLog(log, window, keepLast))
		}
		for _, e := range elements {
			if e.size > 0 && err == nil {
				err = s.writeElement(out, of, e, onlyRecords)
			}
		}
	}
	if err = errors.Join(err, out.Flush()); err != nil {
		panic(http.ErrAbortHandler) // abort, so that the client does not mistake the response for complete
	}
	whole = most <= 0 && !onlyRecords // After a request for only records or failures, the client may still fetch the output.
}

func (s *Store) writeElement(out io.Writer, of Attempt, e logEntry, onlyRecord bool) error {
	r, err := e.record()
	if err != nil {
		return err
	}
	of.Task, of.Number = of.Task+task.ID(fmt.Sprintf(".%d", e.Position)), e.Number
	line := elementLine{Element: e.Position, Number: e.Number}
	outputs := make([]io.Reader, 0, 2)
	for _, stream := range []struct {
		name  string
		tail  []byte
		bytes *int64
	}{{"stdout", r.Stdout, &r.StdoutBytes}, {"stderr", r.Stderr, &r.StderrBytes}} {
		text, size := io.Reader(bytes.NewReader(stream.tail)), int64(len(stream.tail))
		if size < *stream.bytes {
			if f, kept := s.openElement(of, stream.name); f != nil {
				defer f.Close()
				text, size = f, kept
			}
		}
		line.Gone += *stream.bytes - size
		*stream.bytes = size
		outputs = append(outputs, io.LimitReader(text, size))
	}
	r.Stdout, r.Stderr = nil, nil
	line.Attempt = r
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(line); err != nil || onlyRecord {
		return err
	}
	n, err := io.Copy(out, io.MultiReader(outputs...))
	if err == nil && n < r.StdoutBytes+r.StderrBytes {
		err = errGone
	}
	return err
}

// openElement opens an element's output file at its first retained byte, and returns the retained
// length. f is nil if there is no usable file.
func (s *Store) openElement(a Attempt, stream string) (f *os.File, kept int64) {
	err := s.find(func(dir *os.Root) (err error) {
		f, err = dir.Open(a.file(stream))
		return err
	})
	if err != nil {
		return nil, 0
	}
	info, err := f.Stat()
	start := guard.Start(f)
	if err == nil {
		_, err = f.Seek(start, io.SeekStart)
	}
	if err != nil || !info.Mode().IsRegular() || info.Size() < start {
		_ = f.Close()
		return nil, 0
	}
	return f, info.Size() - start
}

const (
	// maxFailures is the maximum number of failed elements in one response.
	maxFailures = 10_000

	// maxRead limits how many bytes of element logs one request reads, which takes about a second.
	// The newest logs are read first.
	maxRead = 512 << 20

	// maxLastLine is the maximum length of the stderr line in a response.
	maxLastLine = 300
)

// failureSample is a uniform random sample of the elements that did not succeed.
type failureSample struct {
	most   int
	seen   int                 // number of failed elements seen
	picked map[int]elementLine // the sample, by position
	order  []int               // the sampled positions
}

// add offers a failed attempt to the sample, and calls the read function only if the attempt is
// selected. An element's later attempt replaces its earlier attempt.
func (f *failureSample) add(position, number int, read func() elementLine) {
	if had, ok := f.picked[position]; ok {
		if number > had.Number {
			f.picked[position] = read()
		}
		return
	}
	f.seen++
	if len(f.order) < f.most {
		f.order = append(f.order, position)
	} else if i := rand.IntN(f.seen); i < f.most {
		delete(f.picked, f.order[i])
		f.order[i] = position
	} else {
		return
	}
	f.picked[position] = read()
}

// writeFailures writes the records of the elements in a range that did not succeed on this worker,
// each with its last stderr line. If their number exceeds the most parameter, it writes a random
// sample of that size. A listed element may have succeeded on another worker in the meantime.
func writeFailures(out io.Writer, logs []*os.File, of array.Range, most int) error {
	f := failureSample{most: most, picked: make(map[int]elementLine)}
	left := int64(maxRead)
	for _, log := range slices.Backward(logs) {
		info, err := log.Stat()
		if err != nil {
			return err
		}
		if left -= info.Size(); left < 0 {
			break
		}
		if err := readLog(log, of, f.visit); err != nil {
			return err
		}
	}
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	for _, position := range slices.Sorted(maps.Keys(f.picked)) {
		if err := encoder.Encode(f.picked[position]); err != nil {
			return err
		}
	}
	return nil
}

// visit adds an entry to the sample if its attempt failed.
func (f *failureSample) visit(e logEntry, record, stderr []byte) {
	if len(record) == 0 || bytes.Contains(record, []byte(`"outcome":"done"`)) {
		return
	}
	f.add(e.Position, e.Number, func() elementLine {
		line := elementLine{Element: e.Position, Number: e.Number, Attempt: task.ParseAttempt(record)}
		line.Worker, line.Stderr = e.instance, lastLine(stderr)
		return line
	})
}

// lastLine returns the last non-blank line, truncated to maxLastLine.
func lastLine(text []byte) []byte {
	text = bytes.TrimSpace(text)
	text = text[bytes.LastIndexAny(text, "\r\n")+1:]
	return bytes.Clone(text[:min(len(text), maxLastLine)])
}
