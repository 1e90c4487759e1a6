package records

import (
	"cmp"
	"slices"
)

// MaxLeaseOutput limits the bytes of all outputs in one lease.
const MaxLeaseOutput = 64 << 10

// A LeaseOutput is the end of one output stream of a running attempt.
type LeaseOutput struct {
	Task    string `json:"task"`    // the task that wrote the output
	Attempt int    `json:"attempt"` // the number of its attempt
	Stream  string `json:"stream"`  // "stdout" or "stderr"
	Offset  int64  `json:"offset"`  // of Data in the attempt's final output; negative if unknown
	Data    []byte `json:"data"`    // the output
}

// From returns the data from an offset of the stream, or nil if the output does not include that offset.
func (o LeaseOutput) From(offset int64) []byte {
	if o.Offset < 0 || offset < o.Offset || offset-o.Offset >= int64(len(o.Data)) {
		return nil
	}
	return o.Data[offset-o.Offset:]
}

// TrimLeaseOutput shortens the longest outputs until all outputs fit in [MaxLeaseOutput]. It reorders them.
func TrimLeaseOutput(outputs []LeaseOutput) {
	slices.SortFunc(outputs, func(a, b LeaseOutput) int { return cmp.Compare(len(a.Data), len(b.Data)) })
	left := MaxLeaseOutput
	for i := range outputs {
		o := &outputs[i]
		cut := max(0, len(o.Data)-left/(len(outputs)-i))
		if o.Data = o.Data[cut:]; o.Offset >= 0 {
			o.Offset += int64(cut)
		}
		left -= len(o.Data)
	}
}
