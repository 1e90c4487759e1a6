package taskstore

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"time"

	"github.com/mwqueue/mw/task"
)

// A block of key records is a sequence of length-prefixed messages in the wire format of Protocol Buffers. JSON would
// take three times the space. Fields with the zero value are omitted, and readers skip unknown fields.

// The numbers of the fields. The tags of the first 15 take one byte.
const (
	fieldOffset = iota + 1
	fieldEnded
	fieldStatus
	fieldKeyName
	fieldDigest
	fieldWork
	fieldOwner
	fieldAttempts
	fieldExit
	fieldStdoutBytes
	fieldStderrBytes
	fieldResultBytes
	fieldFlags
	fieldVersion
	fieldElements
	fieldSteps
	fieldStepOf
	fieldStep
	fieldFiles
	fieldOutcome
	fieldRetryOf
	fieldRetryRoot
	fieldTrace
	fieldResult
	fieldCount
)

// The wire types of the fields.
const (
	typeVarint = 0
	typeBytes  = 2
)

// A message holds the fields of one record, by number.
type message struct {
	numbers [fieldCount]int64
	texts   [fieldCount]string
}

// flags returns the fields that the bits of fieldFlags stand for, lowest bit first.
func (r *KeyRecord) flags(isWorkflow *bool) []*bool {
	s := &r.Spec
	return []*bool{&r.Last.NoResult, isWorkflow, &s.AllowFailure, &s.RetryPartial, &s.RetryRemaining, &s.RetryFresh}
}

// AppendTo appends the record to the data of its block.
func (r *KeyRecord) AppendTo(block []byte) []byte {
	s, a := &r.Spec, &r.Last
	m := message{
		numbers: [fieldCount]int64{
			fieldOffset: int64(r.Task % task.HistoryBlock), fieldEnded: r.Ended.Unix(), fieldAttempts: int64(r.Attempts),
			fieldExit: int64(a.Exit), fieldStdoutBytes: a.StdoutBytes, fieldStderrBytes: a.StderrBytes,
			fieldResultBytes: int64(a.ResultBytes), fieldFiles: int64(a.Files), fieldVersion: int64(s.Version),
			fieldStepOf: encodeLink(s.StepOf), fieldRetryOf: encodeLink(s.RetryOf), fieldRetryRoot: encodeLink(s.RetryRoot),
		},
		texts: [fieldCount]string{
			fieldStatus: string(r.Status), fieldKeyName: fromHex(r.KeyName), fieldDigest: fromHex(r.Digest), fieldWork: fromHex(r.Work),
			fieldOwner: s.Owner, fieldStep: s.Step, fieldElements: string(a.Elements), fieldSteps: string(a.Steps),
			fieldResult: string(a.Result),
		},
	}
	if string(a.Outcome) != string(r.Status) {
		m.texts[fieldOutcome] = string(a.Outcome)
	}
	if len(s.Labels) > 0 {
		trace, _ := json.Marshal(s.Labels) // Strings always encode.
		m.texts[fieldTrace] = string(trace)
	}
	for bit, isSet := range r.flags(new(s.Workflow != nil)) {
		if *isSet {
			m.numbers[fieldFlags] |= 1 << bit
		}
	}
	return appendBytes(block, string(m.encode()))
}

// ParseKeyRecords parses the records of history block n. It stops at damaged data.
func ParseKeyRecords(n task.Seq, block []byte) (all []KeyRecord) {
	for {
		data, rest, ok := cutBytes(block)
		var m message
		if !ok || !m.parse(data) {
			return all
		}
		all, block = append(all, m.record(n)), rest
	}
}

func (m *message) record(block task.Seq) KeyRecord {
	number, text := &m.numbers, &m.texts
	r := KeyRecord{
		Task:  block*task.HistoryBlock + task.Seq(number[fieldOffset])%task.HistoryBlock,
		Ended: time.Unix(number[fieldEnded], 0).UTC(), Status: task.Status(text[fieldStatus]), Attempts: int(number[fieldAttempts]),
		KeyName: toHex(text[fieldKeyName]), Digest: toHex(text[fieldDigest]), Work: toHex(text[fieldWork]),
		Spec: task.Spec{
			Owner: text[fieldOwner], Version: int(number[fieldVersion]), StepOf: parseLink(number[fieldStepOf]), Step: text[fieldStep],
			RetryOf: parseLink(number[fieldRetryOf]), RetryRoot: parseLink(number[fieldRetryRoot]),
		},
		Last: task.Attempt{
			Outcome: task.Outcome(cmp.Or(text[fieldOutcome], text[fieldStatus])), Exit: int(number[fieldExit]),
			StdoutBytes: number[fieldStdoutBytes], StderrBytes: number[fieldStderrBytes],
			ResultBytes: int(number[fieldResultBytes]), Files: int(number[fieldFiles]),
		},
	}
	if result := text[fieldResult]; result != "" {
		r.Last.Result = task.Tail(result)
	}
	if counts := text[fieldElements]; counts != "" {
		r.Last.Elements = []byte(counts)
	}
	if manifest := text[fieldSteps]; manifest != "" {
		r.Last.Steps = []byte(manifest)
	}
	if trace := text[fieldTrace]; trace != "" {
		_ = json.Unmarshal([]byte(trace), &r.Spec.Labels) // Without the trace, a repeated submit is refused.
	}
	var isWorkflow bool
	for bit, isSet := range r.flags(&isWorkflow) {
		*isSet = number[fieldFlags]&(1<<bit) != 0
	}
	if isWorkflow {
		r.Spec.Workflow = new(task.Workflow)
	}
	return r
}

func (m *message) encode() (data []byte) {
	for field := range uint64(fieldCount) {
		if n := m.numbers[field]; n != 0 {
			data = binary.AppendUvarint(binary.AppendUvarint(data, field<<3|typeVarint), uint64(n))
		}
		if text := m.texts[field]; text != "" {
			data = appendBytes(binary.AppendUvarint(data, field<<3|typeBytes), text)
		}
	}
	return data
}

// parse reports whether the data is well formed.
func (m *message) parse(data []byte) bool {
	for len(data) > 0 {
		tag, rest, ok := cutVarint(data)
		var number uint64
		var text []byte
		switch {
		case ok && tag&7 == typeVarint:
			number, data, ok = cutVarint(rest)
		case ok && tag&7 == typeBytes:
			text, data, ok = cutBytes(rest)
		default:
			ok = false
		}
		if !ok {
			return false
		}
		if field := tag >> 3; field < fieldCount {
			m.numbers[field], m.texts[field] = int64(number), string(text)
		}
	}
	return true
}

func appendBytes(data []byte, text string) []byte {
	return append(binary.AppendUvarint(data, uint64(len(text))), text...)
}

func cutVarint(data []byte) (value uint64, rest []byte, ok bool) {
	value, size := binary.Uvarint(data)
	return value, data[max(size, 0):], size > 0
}

func cutBytes(data []byte) (text, rest []byte, ok bool) {
	size, data, ok := cutVarint(data)
	if !ok || size > uint64(len(data)) {
		return nil, nil, false
	}
	return data[:size], data[size:], true
}

// encodeLink returns a task's number plus one, or 0 if there is no task.
func encodeLink(id task.ID) int64 {
	if n, ok := id.Seq(); ok {
		return int64(n) + 1
	}
	return 0
}

func parseLink(link int64) task.ID {
	if link == 0 {
		return ""
	}
	return task.Seq(link - 1).TaskID()
}

func fromHex(digest string) string {
	raw, _ := hex.DecodeString(digest) // A hand-written digest keeps its valid prefix.
	return string(raw)
}

func toHex(raw string) string { return hex.EncodeToString([]byte(raw)) }
