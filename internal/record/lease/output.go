package lease

import (
	"cmp"
	"slices"
)

// MaxOutput limits the bytes of all outputs in one lease.
const MaxOutput = 64 << 10

// An Output is the end of one output stream of a running attempt.
type Output struct {
	Task    string `json:"task"`
	Attempt int    `json:"attempt"`
	Stream  string `json:"stream"`
	Offset  int64  `json:"offset"` // of Data in the attempt's final output; negative if unknown
	Data    []byte `json:"data"`
}

// From returns the data from an offset of the stream, or nil if the output does not include that offset.
func (o Output) From(offset int64) []byte {
	if o.Offset < 0 || offset < o.Offset || offset-o.Offset >= int64(len(o.Data)) {
		return nil
	}
	return o.Data[offset-o.Offset:]
}

// Trim shortens the longest outputs until all outputs fit in [MaxOutput]. It reorders them.
func Trim(outputs []Output) {
	slices.SortFunc(outputs, func(a, b Output) int { return cmp.Compare(len(a.Data), len(b.Data)) })
	left := MaxOutput
	for i := range outputs {
		o := &outputs[i]
		cut := max(0, len(o.Data)-left/(len(outputs)-i))
		if o.Data = o.Data[cut:]; o.Offset >= 0 {
			o.Offset += int64(cut)
		}
		left -= len(o.Data)
	}
}
