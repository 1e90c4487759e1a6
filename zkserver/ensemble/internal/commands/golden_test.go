package commands

import (
	"encoding/hex"
	"testing"
)

// The encodings of batches and forwarded frames must match those of release 0.1.0.
func TestBatchAndFrameEncodingsAreStable(t *testing.T) {
	for name, tt := range map[string]struct {
		got  []byte
		want string
	}{
		"batch":   {EncodeBatch(3, 1234, []Command{{Origin: 5, Seq: 300, Data: []byte("ab")}}), "0100000000000000000300000000000004d2010000000000000005ac02026162"},
		"forward": {encodeFrame(3, 5, 7, []Command{{Origin: 5, Seq: 300, Data: []byte("ab")}}), "0100000000000000030000000000000005000000000000000701ac02026162"},
	} {
		if got := hex.EncodeToString(tt.got); got != tt.want {
			t.Errorf("%s: %q", name, got)
		}
	}
}
