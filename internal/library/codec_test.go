package library_test

import (
	"bytes"
	"encoding/gob"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/library"
	"github.com/mwqueue/mw/task"
)

// gobCodec is a codec other than the default.
type gobCodec struct{}

func (gobCodec) Marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(v)
	return b.Bytes(), err
}

func (gobCodec) Unmarshal(data []byte, v any) error {
	return gob.NewDecoder(bytes.NewReader(data)).Decode(v)
}

func TestIncompleteResultIsAnError(t *testing.T) {
	for want, a := range map[string]task.Attempt{
		"4000 bytes was discarded":  {ResultBytes: 4000},
		"only 2 of the 20000 bytes": {Stdout: task.Tail("42"), StdoutBytes: 20_000},
	} {
		var n int
		if err := library.DecodeResult(nil, a, &n); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %d and the error %v, want %q", n, err, want)
		}
	}
}
