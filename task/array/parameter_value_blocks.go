package array

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/task"
)

const (
	// MaxValue is the maximum size of one element's value, in bytes of JSON.
	MaxValue = 64 << 10

	// MaxValuesBlock is the maximum size of a values znode, in bytes.
	MaxValuesBlock = 256 << 10

	// maxValuesText limits the decompressed size of a values znode.
	maxValuesText = 8 << 20
)

// Values compresses the values of an array's elements into blocks, one per znode. The zero value is
// ready to use.
type Values struct {
	line   bytes.Buffer // reused by Add
	blocks [][]byte
	firsts []int

	n    int // number of values added
	out  bytes.Buffer
	zw   *gzip.Writer // writes the current block; nil if no block is open
	text int          // uncompressed size of the current block
}

// Add appends the next element's value, which can be any JSON. Use null for an element that is not
// chosen.
func (v *Values) Add(value json.RawMessage) error {
	line := &v.line
	if line.Reset(); isPlainString(value) {
		line.Write(value)
	} else if err := json.Compact(line, value); err != nil {
		return fmt.Errorf("array: value of element %d: %w", v.n+1, err)
	}
	line.WriteByte('\n')
	if line.Len() > MaxValue {
		return fmt.Errorf("array: the value of element %d has %d bytes, but at most %d are allowed: put it into a file", v.n+1, line.Len(), MaxValue)
	}
	// The gzip writer buffers up to 128 KiB internally, so close the block at half its maximum
	// size.
	if v.zw != nil && (v.out.Len()+line.Len() > MaxValuesBlock/2 || v.text+line.Len() > maxValuesText) {
		v.closeBlock()
	}
	if v.zw == nil {
		if len(v.firsts) == task.MaxValueBlocks {
			return errors.New("array: the values take more than 64 MiB: put them into a file, and pass each element its line number")
		}
		v.zw, v.text = gzip.NewWriter(&v.out), 0
		v.firsts = append(v.firsts, v.n)
	}
	v.zw.Write(line.Bytes()) // writing to a bytes.Buffer cannot fail
	v.text += line.Len()
	v.n++
	return nil
}

func (v *Values) closeBlock() {
	v.zw.Close()
	v.blocks = append(v.blocks, bytes.Clone(v.out.Bytes()))
	v.out.Reset()
	v.zw = nil
}

// Blocks returns the data of each values znode. The second result holds the position of each
// block's first element, for [task.Array].Values.
func (v *Values) Blocks() (blocks [][]byte, firsts []int) {
	if v.zw != nil {
		v.closeBlock()
	}
	return v.blocks, v.firsts
}

// ParseValues parses the data of a values znode and returns one value per element.
func ParseValues(data []byte) ([]json.RawMessage, error) {
	text, err := decompress(data, maxValuesText)
	if err != nil {
		return nil, err
	}
	values := slices.Grow([]json.RawMessage(nil), min(bytes.Count(text, []byte("\n")), len(text)/2))
	for line := range bytes.Lines(text) {
		line = bytes.TrimSpace(line)
		if !isPlainString(line) && !json.Valid(line) {
			return nil, fmt.Errorf("array: value %d of the block is not JSON", len(values)+1)
		}
		values = append(values, line)
	}
	return values, nil
}

// ValuesOf locates the value of the element at the given position. It returns the index of the
// values block and the zero-based line in that block. ok is false if the array stores no such
// value.
func ValuesOf(a task.Array, position int) (block, line int, ok bool) {
	for k := len(a.Values) - 1; k >= 0; k-- {
		if a.Values[k] <= position {
			return k, position - a.Values[k], position < a.Count
		}
	}
	return 0, 0, false
}
