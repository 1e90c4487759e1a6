package stream

import (
	"bytes"
	"encoding/json"
	"iter"
	"strconv"
)

// A Block is a part of a stored stream. A stream is a sequence of lines, and a cursor is the byte offset of a line's end.
//
//	#{"attempt":1,"step":"answer","try":1}    the origin of the following values, until the end of the block
//	"Hello"                                   a value
//	!                                         a gap
//	!memory                                   a gap in place of values that the memory budget has refused
//	!restart                                  a gap that withdraws the earlier items outside steps
type Block struct {
	Offset int64 // of the first line in the stream
	Lines  []byte
}

const (
	originMark  = '#'
	gapLine     = "!\n"
	memoryLine  = "!memory\n"
	restartLine = "!restart\n"
)

// End returns the offset of the next block.
func (b Block) End() int64 { return b.Offset + int64(len(b.Lines)) }

// Items yields the items whose lines end after the position.
func (b Block) Items(after int64) iter.Seq[Item] {
	return func(yield func(Item) bool) {
		var origin Origin
		end := b.Offset
		for line := range bytes.Lines(b.Lines) {
			end += int64(len(line))
			if line[0] == originMark {
				origin = Origin{}
				_ = json.Unmarshal(line[1:], &origin) // The values are still useful without a damaged origin.
				continue
			}
			if end <= after {
				continue
			}
			item := GapAt(end)
			item.Restart = string(line) == restartLine
			if string(line) == memoryLine {
				item.Cause = CauseMemory
			}
			if value := bytes.TrimSpace(line); json.Valid(value) {
				item = Item{Cursor: strconv.FormatInt(end, 10), Origin: origin, Value: bytes.Clone(value)}
			}
			if !yield(item) {
				return
			}
		}
	}
}

// addGap appends a gapLine or a memoryLine, unless the block ends with that line or with a memoryLine.
func (b *Block) addGap(line string) {
	last := b.Lines[bytes.LastIndexByte(b.Lines[:max(0, len(b.Lines)-1)], '\n')+1:]
	if string(last) != line && string(last) != memoryLine {
		b.Lines = append(b.Lines, line...)
	}
}

// lastOrigin returns the block's last line with an origin, or nil.
func (b *Block) lastOrigin() []byte {
	start := bytes.LastIndex(b.Lines, []byte{'\n', originMark}) + 1
	if len(b.Lines) == 0 || b.Lines[start] != originMark {
		return nil
	}
	return b.Lines[start : start+bytes.IndexByte(b.Lines[start:], '\n')+1]
}

func originLine(o Origin) []byte {
	text, _ := json.Marshal(o) // An Origin always encodes.
	return append(append([]byte{originMark}, text...), '\n')
}
