package task

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/syntax/jsonfields"
)

// Finished is the history's record of a task whose znodes have been deleted.
//
//mw:record History line: One line of the block /history/<n>.
type Finished struct {
	ID   ID     `json:"id"`             // the task's ID
	Spec Inline `json:"spec,omitempty"` // the data of the task's znode

	// SpecBytes is the original size of a spec over 2 KiB, and 0 otherwise. Spec then holds only the fields that
	// listings need: the name, the owner, the queue, the labels, the idempotency key, the resources, the account and
	// references to other tasks.
	SpecBytes int `json:"spec_bytes,omitempty"`

	// Definition refers to the data that a rerun needs and the record does not hold, such as a large spec. It is
	// for mw's own packages.
	Definition *records.DefinitionRef `json:"definition,omitempty"`

	Status    Status    `json:"status"`             // the final state
	Submitted time.Time `json:"submitted,omitzero"` // when the task was created, on the ZooKeeper server's clock
	Ended     time.Time `json:"ended,omitzero"`     // when the task finished, on the same clock
	Zxid      int64     `json:"zxid,omitempty"`     // zxid that finished the task; 0 if written by an older master
	Attempts  int       `json:"attempts,omitempty"` // number of the last attempt; 0 if the task never ran
	Last      Attempt   `json:"last,omitzero"`      // the last attempt, with 512 bytes of each stream, and its result if that is at most 1 KiB

	// Earlier holds the times, outcomes and resources of up to 100 attempts before the last, oldest first.
	Earlier []Attempt `json:"earlier,omitempty"`

	// UnreadMessages is the number of messages that were sent to the task, and that it ended without receiving.
	UnreadMessages int `json:"unread_messages,omitempty"`
}

const (
	// maxFinishedTail is the number of bytes that the history keeps of stdout, and of stderr.
	maxFinishedTail = 512

	// maxFinishedResult is the size of the largest result that the history keeps.
	maxFinishedResult = 1 << 10

	// maxFinishedUnknown limits the total size of a record's unknown fields.
	maxFinishedUnknown = 8 << 10

	// maxFinishedText limits every other string in a history record except the spec. maxFinishedKey
	// limits the idempotency key in a shortened spec.
	maxFinishedText = 256
	maxFinishedKey  = 1 << 10
)

// Short returns f reduced to what a record holds: a spec of up to 2 KiB, a result of up to 1
// KiB, and the last 512 bytes of stdout and of stderr.
func (f Finished) Short() Finished {
	f.shorten()
	return f
}

// ShortWith is like [Finished.Short], but moves a large spec to parts instead of discarding it. It is for mw's own packages.
func (f Finished) ShortWith(parts records.DefinitionParts) Finished {
	f.moveSpec(maxInline, parts)
	return f.Short()
}

// moveSpec is like shortenSpec, but preserves the spec as a definition, unless parts is nil.
func (f *Finished) moveSpec(limit int, parts records.DefinitionParts) {
	var ref records.DefinitionRef
	if f.Definition != nil {
		ref = *f.Definition
	}
	excess := []byte(ref.Fields)
	if f.SpecBytes == 0 {
		excess = []byte(f.Spec)
	}
	if parts != nil && (len(excess) > limit || !utf8.Valid(excess)) {
		part, rest := parts.SplitSpec(excess, limit/2)
		ref.Spec, ref.Fields = append(slices.Clip(ref.Spec), part), rest
		ref.Inputs = ref.Inputs || bytes.Contains(excess, []byte("inputs"))
		f.Definition = &ref
	}
	f.shortenSpec(limit)
}

func (f *Finished) shorten() {
	f.shortenSpec(maxInline)
	f.Status = ParseStatus([]byte(f.Status))
	f.Submitted, f.Ended = toMillis(f.Submitted), toMillis(f.Ended)
	f.Earlier = forAccounting(f.Earlier)
	a := &f.Last
	a.Started, a.Ended = toMillis(a.Started), toMillis(a.Ended)
	a.Stdout, a.Stderr = lastBytes(a.Stdout, maxFinishedTail), lastBytes(a.Stderr, maxFinishedTail)
	if !a.Artifacts.valid() {
		a.Artifacts = Artifacts{}
	}
	if len(a.Result) > maxFinishedResult {
		a.dropResult()
	}
	if len(a.Steps) > maxInline {
		a.Steps = nil
	}
	for _, text := range []*string{&a.Worker, &a.Addr, &a.Store, (*string)(&a.Outcome), (*string)(&a.SkippedFor), &a.Signal} {
		*text = firstBytes(*text, maxFinishedText)
	}
	a.Error, a.Warning = shortenMessage(a.Error), shortenMessage(a.Warning)
	a.Warnings = shortenWarnings(a.Warnings, maxFinishedText)
}

// shortenWarnings keeps the first warning of each code, with up to limit bytes of its message.
func shortenWarnings(warnings []Warning, limit int) (short []Warning) {
	const maxWarnings, maxCode = 24, 32
	for _, w := range warnings {
		isRepeat := slices.ContainsFunc(short, func(earlier Warning) bool { return earlier.Code == w.Code })
		if !isRepeat && len(short) < maxWarnings {
			short = append(short, Warning{firstBytes(w.Code, maxCode), firstBytes(w.Message, limit)})
		}
	}
	return short
}

// shortenMessage truncates an attempt's error or warning, but keeps its [lossMarkers].
func shortenMessage(text string) string {
	short := firstBytes(text, maxFinishedText)
	if short != text && lossMarkers(short) != lossMarkers(text) {
		return firstBytes(lossMarkers(text)+"; "+text, maxFinishedText)
	}
	return short
}

// lossMarkers returns the phrases of a message by which readers detect missing files in an error, and in a warning
// that has no code or is read by release 1.3.0 or older. See package warning.
func lossMarkers(text string) string {
	var found []string
	for _, marker := range []string{"files not kept", "files without read permission are omitted", "list of inherited files"} {
		if strings.Contains(text, marker) {
			found = append(found, marker)
		}
	}
	return strings.Join(found, "; ")
}

// dropResult discards the result and records its size in ResultBytes.
func (a *Attempt) dropResult() { a.Result, a.ResultBytes = nil, max(a.ResultBytes, len(a.Result)) }

// sizes returns only the fields that show which data the attempt had, so that readers do not mistake
// dropped data for empty data.
func (a Attempt) sizes() Attempt {
	return Attempt{
		ResultBytes: a.ResultBytes, ResultMasked: a.ResultMasked, StdoutBytes: a.StdoutBytes, StderrBytes: a.StderrBytes,
		Files: a.Files, Artifacts: a.Artifacts, Elements: a.Elements, Error: lossMarkers(a.Error), Warning: lossMarkers(a.Warning),
		Warnings: shortenWarnings(a.Warnings, 0),
	}
}

// Known returns the task's spec as stored in the record. The second result is true if the spec was
// not shortened.
func (f Finished) Known() (spec Spec, whole bool) {
	if !strings.HasPrefix(string(f.Spec), "{") || json.Unmarshal([]byte(f.Spec), &spec) != nil {
		spec = Spec{Shell: string(f.Spec)}
	}
	return spec, f.SpecBytes == 0
}

// shortenSpec reduces the spec to the fields that listings need, if the spec is larger than the
// limit in bytes or is not valid UTF-8.
func (f *Finished) shortenSpec(limit int) {
	if len(f.Spec) <= limit && utf8.ValidString(string(f.Spec)) {
		return
	}
	data := []byte(f.Spec)
	isComplete := f.SpecBytes == 0
	if isComplete {
		f.SpecBytes = len(data)
	}
	s, _ := ParseSpec(data)
	short := Spec{
		Key: firstBytes(s.Key, maxFinishedKey), Unique: s.Unique, KeyFor: s.KeyFor, Name: firstBytes(s.Name, maxFinishedText), Queue: firstBytes(s.Queue, maxFinishedText), RetryOf: ID(firstBytes(string(s.RetryOf), maxFinishedText)),
		HookOf: ID(firstBytes(string(s.HookOf), maxFinishedText)), Owner: firstBytes(s.Owner, maxOwner),
		Control: firstBytes(s.Control, maxFinishedText), Task: ID(firstBytes(string(s.Task), maxFinishedText)),
		RetryRoot: ID(firstBytes(string(s.RetryRoot), maxFinishedText)), RetryPartial: s.RetryPartial, RetryRemaining: s.RetryRemaining,
		Journal:  ID(firstBytes(string(s.Journal), maxFinishedText)),
		Workflow: s.Workflow.summary(), StepOf: ID(firstBytes(string(s.StepOf), maxFinishedText)), Step: firstBytes(s.Step, maxFinishedText),
		Schedule: firstBytes(s.Schedule, maxFinishedText), ScheduledAt: s.ScheduledAt, Labels: s.validLabels(),
		AllowFailure: s.AllowFailure, Version: s.Version, Parent: ID(firstBytes(string(s.Parent), maxFinishedText)),
		Ancestors: s.Ancestors,
	}
	if len(short.Ancestors) > maxFinishedKey { // Only a hand-written list is that long.
		short.Ancestors = ""
	}
	if f.Definition != nil && s.Inputs != nil && len(encodeJSON(s.Inputs)) <= limit/2 {
		short.Inputs = s.Inputs // The garbage collector of mw 1.2 reads no definitions.
	}
	short.keepAccounting(s, isComplete && s.Control == "" && s.Workflow == nil)
	f.Spec = Inline(short.Encode())
}

// dropSpec discards the spec. It keeps the owner, because permission checks need it.
func (f *Finished) dropSpec() {
	s, _ := f.Known()
	f.Spec, f.SpecBytes = "", max(f.SpecBytes, len(f.Spec))
	if s.Owner != "" && CheckOwner(s.Owner) == nil {
		f.Spec = Inline(Spec{Owner: s.Owner}.Encode())
	}
}

// toMillis truncates t to the precision of ZooKeeper's timestamps, to save space.
func toMillis(t time.Time) time.Time { return t.UTC().Truncate(time.Millisecond) }

// lastBytes returns the end of t, at most limit bytes long, without splitting a UTF-8 character.
func lastBytes(t Tail, limit int) Tail {
	if len(t) <= limit {
		return t
	}
	t = t[len(t)-limit:]
	for i := range min(utf8.UTFMax, len(t)) {
		if utf8.RuneStart(t[i]) {
			return t[i:]
		}
	}
	return t
}

// firstBytes returns the start of text, at most limit bytes long, without splitting a UTF-8
// character.
func firstBytes(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	for limit > 0 && !utf8.RuneStart(text[limit]) {
		limit--
	}
	return text[:limit]
}

// HistoryBlock is the number of consecutive task numbers that share one history znode.
const HistoryBlock = 256

const (
	// maxHistoryData limits the compressed size of a history znode. ZooKeeper's own limit is 1 MB.
	maxHistoryData = 448 << 10

	// maxHistoryText limits the decompressed size of a history znode. Most blocks are far smaller.
	// The limit is needed for text full of control characters, which take six bytes each in JSON
	// but compress to almost nothing.
	maxHistoryText = 4 << 20
)

// A History is one block of archived tasks, stored in one znode. Block n covers [HistoryBlock] task
// numbers, starting at n·HistoryBlock. The encoding is gzipped JSON Lines with one [Finished] per
// line, ordered by task number.
//
// Lines are kept in encoded form, so rewriting a block preserves fields that were added by newer
// versions.
type History struct {
	n     Seq // block number
	lines [HistoryBlock][]byte
}

// HistoryOf returns the number of the history block that covers a task.
func HistoryOf(task Seq) Seq { return task / HistoryBlock }

// ParseHistory parses the data of block n. It skips data that cannot be decompressed, and lines
// that are not records of tasks in this block.
func ParseHistory(n Seq, data []byte) *History {
	h := &History{n: n}
	zr, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return h
	}
	text, _ := io.ReadAll(io.LimitReader(zr, maxHistoryText)) // after an error, use the part that was read
	for line := range bytes.Lines(text) {
		line = bytes.TrimSpace(line)
		if seq, ok := lineSeq(line); ok && HistoryOf(seq) == n {
			h.lines[seq%HistoryBlock] = line
		}
	}
	return h
}

// lineSeq returns the task number in a history line. For lines in the format that masters write, it
// avoids decoding the JSON.
func lineSeq(line []byte) (Seq, bool) {
	if rest, ok := bytes.CutPrefix(line, []byte(`{"id":"`)); ok {
		id, _, _ := bytes.Cut(rest, []byte(`"`))
		return ParseSeq(string(id))
	}
	var record struct {
		ID string `json:"id"`
	}
	if !isJSONObject(line) || json.Unmarshal(line, &record) != nil {
		return 0, false
	}
	return ParseSeq(record.ID)
}

// Len returns the number of tasks in the block.
func (h *History) Len() (n int) {
	for _, line := range h.lines {
		if line != nil {
			n++
		}
	}
	return n
}

// Numbers returns the numbers of the tasks in the block. It is for mw's own packages.
func (h *History) Numbers() (numbers records.TaskSet) {
	for i, line := range h.lines {
		if line != nil {
			numbers.Add(uint32(h.n*HistoryBlock) + uint32(i))
		}
	}
	return numbers
}

// Find returns the record of a task, and reports whether the block contains it.
func (h *History) Find(task Seq) (Finished, bool) {
	line := h.lines[task%HistoryBlock]
	if HistoryOf(task) != h.n || line == nil {
		return Finished{}, false
	}
	var f Finished
	if _, torn := errors.AsType[*json.SyntaxError](json.Unmarshal(line, &f)); torn {
		return Finished{}, false
	}
	f.ID = task.TaskID() // the line's own ID field may have failed to decode
	return f, true
}

// Tasks returns all tasks in the block, oldest first.
func (h *History) Tasks() []Finished { return h.Having("") }

// Having returns the tasks whose encoded record contains text, such as a task name. The result may
// include false positives. Searching this way is about ten times faster than decoding every record.
func (h *History) Having(text string) []Finished {
	var all []Finished
	encoded := bytes.Trim(encodeJSON(text), `"`)
	for i, line := range h.lines {
		// Do not skip a line that contains JSON escapes, because it may encode the same text
		// differently.
		if !bytes.Contains(line, encoded) && !bytes.Contains(line, []byte(`\u`)) && !bytes.Contains(line, []byte(`\/`)) {
			continue
		}
		if f, ok := h.Find(h.n*HistoryBlock + Seq(i)); ok {
			all = append(all, f)
		}
	}
	return all
}

// FailuresAndRetries returns the tasks that have failed, were skipped, or retry another task. The result may include
// other tasks, but most of those are not decoded. It is for mw's own packages.
func (h *History) FailuresAndRetries() (found []Finished) {
	for i, line := range h.lines {
		if line == nil || isDoneOrCancelled(line) && !bytes.Contains(line, []byte("retry_")) {
			continue
		}
		if f, ok := h.Find(h.n*HistoryBlock + Seq(i)); ok {
			found = append(found, f)
		}
	}
	return found
}

// isDoneOrCancelled reports whether a history line certainly has one of those states. A label or an argument can also be
// named "status".
func isDoneOrCancelled(line []byte) bool {
	field := []byte(`"status":`)
	_, value, _ := bytes.Cut(line, field)
	return (bytes.HasPrefix(value, []byte(`"done"`)) || bytes.HasPrefix(value, []byte(`"cancelled"`))) && !bytes.Contains(value, field)
}

// Keyed returns the tasks whose idempotency keys may have znodes; see [HasKeyNode]. It does not decode the records
// that have generated keys.
func (h *History) Keyed() (keyed []Finished) {
	for i, line := range h.lines {
		if line == nil || hasGeneratedKey(line) {
			continue
		}
		if f, ok := h.Find(h.n*HistoryBlock + Seq(i)); ok {
			keyed = append(keyed, f)
		}
	}
	return keyed
}

// Definitions returns the parts that the block's records refer to, without duplicates. It is for mw's own packages.
func (h *History) Definitions() (parts []records.DefinitionDigest) {
	for _, line := range h.lines {
		if !bytes.Contains(line, []byte(`finition"`)) { // the search is fastest if it starts with a rare letter
			continue
		}
		var record struct {
			Definition records.DefinitionRef `json:"definition"`
		}
		_ = json.Unmarshal(line, &record) // a damaged record keeps the references that can be parsed
		parts = append(parts, record.Definition.Digests()...)
	}
	slices.Sort(parts)
	return slices.Compact(parts)
}

// hasGeneratedKey reports whether a history line begins with an ID and with a spec whose key is from [MakeKey].
func hasGeneratedKey(line []byte) bool {
	s := scanner{rest: line}
	if !s.literal(`{"id":`) || !s.quoted() || !s.literal(`,"spec":{"key":"`) {
		return false
	}
	key, _, _ := bytes.Cut(s.rest, []byte(`"`))
	return !HasKeyNode(string(key))
}

// Add stores f, reduced by [Finished.Short], replacing any record with the same ID. It panics if
// the task belongs to another block.
//
// The unknown fields of a replaced record are preserved.
func (h *History) Add(f Finished) { h.AddFrom(f, nil) }

// AddFrom is like [History.Add]. It also preserves the unknown fields in the data of the last attempt's znode.
func (h *History) AddFrom(f Finished, attempt []byte) {
	seq, ok := ParseSeq(string(f.ID))
	if !ok || HistoryOf(seq) != h.n {
		panic("task: " + string(f.ID) + " does not belong to history block " + strconv.Itoa(int(h.n)))
	}
	f.shorten()
	line := &h.lines[seq%HistoryBlock]
	old := *line
	if len(attempt) > 0 && !isPlainAttempt(attempt) {
		old = slices.Concat([]byte(`{"last":`), attempt, []byte("}"))
	}
	*line = f.encode()
	if whole := jsonfields.KeepUnknown[Finished](old, *line); len(whole) <= len(*line)+maxFinishedUnknown {
		*line = whole
	}
}

// isPlainAttempt reports whether an attempt record certainly has no unknown fields. It does not allocate.
func isPlainAttempt(data []byte) bool {
	declared := jsonfields.Of(reflect.TypeFor[Attempt]())
	return scanFields(data, func(name, value []byte) bool { return declared[string(name)] != nil && value[0] != '{' })
}

// zeroLast is the field that a history line omits if the task has no attempt.
const zeroLast = `,"last":{"outcome":"","exit":0}`

// historyFieldBytes is the usual size of a history line without its spec and attempt.
const historyFieldBytes = 200

// encode returns the record's history line. It avoids reflection if the spec can be embedded unchanged.
func (f *Finished) encode() []byte {
	spec := []byte(f.Spec)
	if f.Status == "" || len(f.Earlier) > 0 || f.UnreadMessages > 0 || f.Definition != nil || !scanFields(spec, nil) {
		return encodeJSON(*f)
	}
	size := historyFieldBytes + len(spec)
	if f.Attempts > 0 {
		size += initialRecordSize
	}
	o := objectWriter{append(make([]byte, 0, size), '{')}
	o.text("id", string(f.ID))
	o.raw("spec", spec)
	o.number("spec_bytes", int64(f.SpecBytes))
	o.text("status", string(f.Status))
	o.time("submitted", f.Submitted)
	o.time("ended", f.Ended)
	o.number("zxid", f.Zxid)
	o.number("attempts", int64(f.Attempts))
	withoutLast := len(o.b)
	o.name("last")
	if o.b = f.Last.appendTo(o.b); string(o.b[withoutLast:]) == zeroLast {
		o.b = o.b[:withoutLast]
	}
	return o.end()
}

// Delete removes a task's record, if the block contains it.
func (h *History) Delete(task Seq) {
	if HistoryOf(task) == h.n {
		h.lines[task%HistoryBlock] = nil
	}
}

// Encode returns the block's znode data, which is at most 448 KiB compressed and 4 MiB
// decompressed. To stay within these limits, it first drops outputs, then earlier attempts, then large specs and results,
// then all specs and attempts, and finally unknown fields.
func (h *History) Encode() []byte { return h.EncodeWith(nil) }

// EncodeWith is like [History.Encode], but moves specs to parts instead of dropping them. The caller must store the
// parts before the block. EncodeWith is for mw's own packages.
func (h *History) EncodeWith(parts records.DefinitionParts) []byte {
	data := h.compress()
	for _, shorten := range []func(*Finished){
		func(f *Finished) { f.Last.Stdout, f.Last.Stderr = nil, nil },
		func(f *Finished) { f.Earlier = nil },
		func(f *Finished) { f.moveSpec(1<<10, parts) },
		func(f *Finished) { f.Last.dropResult() },
		func(f *Finished) { f.moveSpec(256, parts) },
		func(f *Finished) { f.moveSpec(0, parts); f.dropSpec(); f.Last = f.Last.sizes() },
		func(f *Finished) { seq, _ := ParseSeq(string(f.ID)); h.Delete(seq) }, // Add then has no old record to preserve.
		func(f *Finished) { f.Definition = nil },
	} {
		if len(data) <= maxHistoryData && h.textLen() <= maxHistoryText {
			break
		}
		for _, f := range h.Tasks() {
			shorten(&f)
			h.Add(f)
		}
		data = h.compress()
	}
	return data
}

// textLen returns the block's uncompressed size.
func (h *History) textLen() (n int) {
	for _, line := range h.lines {
		n += len(line) + len("\n")
	}
	return n
}

// gzipWriters pools compressors, because each allocates about 1 MB. The fastest level produces up to
// 7% more data than level 3, but does not clear 640 KiB of hash tables for every block.
var gzipWriters = sync.Pool{New: func() any {
	zw, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // cannot fail: the level is valid
	return zw
}}

// usualCompression is a low estimate of the factor by which a block shrinks.
const usualCompression = 5

func (h *History) compress() []byte {
	var out bytes.Buffer
	out.Grow(h.textLen() / usualCompression)
	zw := gzipWriters.Get().(*gzip.Writer)
	defer gzipWriters.Put(zw)
	zw.Reset(&out)
	for _, line := range h.lines {
		if line != nil {
			zw.Write(line) // writing to a bytes.Buffer cannot fail
			zw.Write([]byte{'\n'})
		}
	}
	zw.Close()
	return out.Bytes()
}

// HistoryTotal holds the number of tasks and bytes in all history blocks. It is the data of
// /history.
//
//mw:record History totals: The data of /history.
type HistoryTotal struct {
	Tasks int `json:"tasks"` // the number of tasks in all blocks
	Bytes int `json:"bytes"` // their stored size
}

// ParseHistoryTotal parses the data of /history. Malformed fields are left zero.
func ParseHistoryTotal(data []byte) HistoryTotal { return unmarshal[HistoryTotal](data) }

// Encode is the inverse of [ParseHistoryTotal].
func (t HistoryTotal) Encode() []byte { return encodeJSON(t) }
