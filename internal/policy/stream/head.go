package stream

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
)

// A Head is the part of a stream that changes: its newest block, and the facts that prevent duplicates.
type Head struct {
	Block
	progress
}

// progress is the first line of a stored head.
type progress struct {
	Start    int64     `json:"offset,omitempty"`   // a copy of Block.Offset
	Requests []Request `json:"requests,omitempty"` // the last request of each recent sender, oldest first

	// These fields describe the current run of a durable function.
	Place string   `json:"place,omitempty"` // of the last emission outside steps
	N     int      `json:"n,omitempty"`
	Steps []string `json:"steps,omitempty"` // see [Emitted]
}

// A Request identifies one request of a worker. A worker has one request in flight, and repeats it unchanged.
type Request struct {
	Sender   string `json:"sender"`
	Sequence int64  `json:"sequence"`
}

// A Part holds the emissions of one attempt in a request.
type Part struct {
	Attempt int
	Element *int
	Items   []Emission
	Mask    func([]byte) []byte // removes the task's secrets; may be nil

	IsRefused bool // the servers lack memory, so a gap replaces the values
}

const (
	// Every write replaces the whole head, so a write begins a new block if the head has sealSize bytes. The newest
	// items stay in the head, where a watch delivers them. A large write is divided into blocks of splitSize.
	sealSize  = 1 << 10
	splitSize = 32 << 10

	maxArraySenders = 64
)

// MaxBlock exceeds the size of a block: nearly splitSize, an origin and one more value.
const MaxBlock = splitSize + 2<<10 + MaxValue

// ParseHead decodes a stored head. The head shares the memory of data, but never modifies it.
func ParseHead(data []byte) (h Head) {
	first, lines, _ := bytes.Cut(data, []byte("\n"))
	_ = json.Unmarshal(first, &h.progress) // Damage only makes readers see a gap.
	h.Block = Block{Offset: max(h.Start, 0), Lines: slices.Clip(lines[:bytes.LastIndexByte(lines, '\n')+1])}
	return h
}

// Encode returns the stored form of the head.
func (h *Head) Encode() []byte {
	h.Start = h.Offset
	first, _ := json.Marshal(h.progress) // A progress always encodes.
	return slices.Concat(first, []byte("\n"), h.Lines)
}

// Has reports whether the head includes a request.
func (h *Head) Has(r Request) bool {
	return slices.ContainsFunc(h.Requests, func(seen Request) bool { return seen.Sender == r.Sender && seen.Sequence >= r.Sequence })
}

// Emitted returns what the stream has received from a function's run. If a worker of 1.6.0 has sent the last item
// outside steps, isRecorded is false, and the result has only the steps.
func (h *Head) Emitted(origin string) (_ Emitted, isRecorded bool) {
	if originOf(h.Place) != origin {
		return Emitted{}, true
	}
	digest, isRecorded := strings.CutPrefix(h.Place, origin+":")
	if !isRecorded {
		return Emitted{Steps: h.Steps}, false
	}
	return Emitted{Count: h.N, Digest: digest, Steps: h.Steps}, true
}

// originOf returns the journal's origin in a place. A worker of 1.6.0 ends the origin with a slash.
func originOf(place string) string {
	if end := strings.IndexAny(place, ":/"); end >= 0 {
		return place[:end]
	}
	return place
}

// IsSuperseded reports whether the stream's last value belongs to an earlier attempt of a plain task, which means that
// the given attempt was silent.
func (h *Head) IsSuperseded(attempt int) bool {
	var last Origin
	if line := h.lastOrigin(); line == nil || json.Unmarshal(line[1:], &last) != nil {
		return false
	}
	return h.Place == "" && last.Step == "" && last.Element == nil && last.Attempt < attempt
}

// Seal replaces the head's block with an empty block, and returns the old block.
func (h *Head) Seal() Block {
	full := h.Block
	h.Block = Block{Offset: full.End()}
	return full
}

// Append adds the parts of a request, and returns the blocks that have left the head. A value that is too large, or
// that contains a secret, becomes a gap.
func (h *Head) Append(r Request, parts []Part) (sealed []Block) {
	if len(h.Lines) >= sealSize {
		sealed = append(sealed, h.Seal())
	}
	senders := 1 // Only the elements of an array run on several workers at the same time.
	for _, part := range parts {
		if part.Element != nil {
			senders = maxArraySenders
		}
		sealed = append(sealed, h.appendPart(part)...)
	}
	h.Requests = append(slices.DeleteFunc(h.Requests, func(seen Request) bool { return seen.Sender == r.Sender }), r)
	h.Requests = h.Requests[max(0, len(h.Requests)-senders):]
	return sealed
}

func (h *Head) appendPart(part Part) (sealed []Block) {
	var last *Emission // the previous value in the head's block
	for i := range part.Items {
		e := &part.Items[i]
		if h.isRepeated(e) {
			continue
		}
		h.notePlace(e, part)
		if len(h.Lines) >= splitSize {
			sealed, last = append(sealed, h.Seal()), nil
		}
		if e.isRestart() {
			h.Lines = append(h.Lines, restartLine...)
			continue
		}
		if part.IsRefused && !e.Gap {
			h.addGap(memoryLine)
			continue
		}
		line := part.valueLine(e)
		if line == nil {
			h.addGap(gapLine)
			continue
		}
		if last == nil || last.Step != e.Step || last.Try != e.Try {
			origin := originLine(Origin{Attempt: part.Attempt, Element: part.Element, Step: string(part.mask([]byte(e.Step))), Try: e.Try})
			if !bytes.Equal(origin, h.lastOrigin()) {
				h.Lines = append(h.Lines, origin...)
			}
		}
		h.Lines, last = append(h.Lines, line...), e
	}
	return sealed
}

// isRepeated reports whether an earlier attempt has stored an emission of a 1.6.0 worker.
func (h *Head) isRepeated(e *Emission) bool {
	return e.Replayed && e.Place != "" && e.Place == h.Place && e.N <= h.N
}

// notePlace records what [Head.Emitted] returns.
func (h *Head) notePlace(e *Emission, part Part) {
	if e.Place == "" {
		return
	}
	isNewRun := originOf(e.Place) != originOf(h.Place)
	if isNewRun {
		h.Steps = nil
	}
	if isNewRun || e.Step == "" {
		h.Place, h.N = e.Place, e.N
	}
	if e.Step != "" {
		step := string(part.mask([]byte(e.Step)))
		h.Steps = append(slices.DeleteFunc(h.Steps, func(s string) bool { return s == step }), step)
		h.Steps = h.Steps[max(0, len(h.Steps)-maxEmittedSteps):]
	}
}

// valueLine returns the line that stores an emission's value, or nil if it cannot be stored.
func (p Part) valueLine(e *Emission) []byte {
	var line bytes.Buffer
	if e.Gap || !bytes.Equal(p.mask(e.Value), e.Value) || json.Compact(&line, bytes.ToValidUTF8(e.Value, []byte("\uFFFD"))) != nil || line.Len() > MaxValue {
		return nil
	}
	return append(line.Bytes(), '\n')
}

func (p Part) mask(text []byte) []byte {
	if p.Mask == nil {
		return text
	}
	return p.Mask(text)
}
