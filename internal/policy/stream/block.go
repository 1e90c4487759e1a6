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
//	!restart                                  a gap that withdraws the earlier items outside steps
type Block struct {
	Offset int64 // of the first line in the stream
	Lines  []byte
}

const (
	originMark  = '#'
	gapLine     = "!\n"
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
			if value := bytes.TrimSpace(line); json.Valid(value) {
				item = Item{Cursor: strconv.FormatInt(end, 10), Origin: origin, Value: bytes.Clone(value)}
			}
			if !yield(item) {
				return
			}
		}
	}
}

// addGap appends a gap, unless the block ends with a gap.
func (b *Block) addGap() {
	if string(b.Lines) != gapLine && !bytes.HasSuffix(b.Lines, []byte("\n"+gapLine)) {
		b.Lines = append(b.Lines, gapLine...)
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
