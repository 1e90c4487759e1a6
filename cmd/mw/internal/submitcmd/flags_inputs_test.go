package submitcmd

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
)

// A recordingStore accepts one upload.
type recordingStore struct {
	ops.Queue
	content []byte
}

func (*recordingStore) PinInput(context.Context, blob.Ref, bool) (string, error) {
	return "shared", nil
}

func (*recordingStore) MissingInputs(_ context.Context, refs []blob.Ref) ([]blob.Ref, error) {
	return refs, nil
}

func (s *recordingStore) PutInput(_ context.Context, ref blob.Ref, source blob.Source) error {
	r, err := source()
	if err == nil {
		s.content, err = io.ReadAll(blob.Verify(r, ref))
	}
	return err
}

func TestStdinLimits(t *testing.T) {
	defer func(stdin *os.File, limit int64) { os.Stdin, maxPipedStdin = stdin, limit }(os.Stdin, maxPipedStdin)
	maxPipedStdin = 100
	for _, tt := range []struct {
		name         string
		isPipe       bool
		size, budget int64
		wantErr      string
	}{
		{"a pipe at the limit", true, 100, 0, ""},
		{"a pipe over the limit", true, 101, 0, "exceeds 100B, which is the limit for a pipe"},
		{"a pipe over the budget", true, 100, 50, "exceeds 50B, which is the blob store's budget"},
		{"a file over the limit for pipes", false, 200, 0, ""},
		{"a file over the budget", false, 200, 150, "exceeds 150B, which is the blob store's budget"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			spool := t.TempDir()
			content := bytes.Repeat([]byte("0123456789"), 20)[:tt.size]
			var err error
			if tt.isPipe {
				var w *os.File
				if os.Stdin, w, err = os.Pipe(); err == nil {
					_, err = w.Write(content)
					// A refusal must not wait for the end of the pipe, which may never come.
					if tt.wantErr != "" {
						defer w.Close()
					} else {
						w.Close()
					}
				}
			} else {
				path := filepath.Join(t.TempDir(), "stdin")
				if err = os.WriteFile(path, content, 0o600); err == nil {
					os.Stdin, err = os.Open(path)
				}
			}
			prefix := make([]byte, 7)
			if err == nil {
				_, err = io.ReadFull(os.Stdin, prefix)
			}
			if err != nil {
				t.Fatal(err)
			}
			defer os.Stdin.Close()
			t.Setenv("TMPDIR", spool)

			store := &recordingStore{}
			u := newUploader(store, false)
			defer u.blobs.Close()
			u.store, u.stored = &ops.StoreInfo{Budget: tt.budget}, map[blob.Ref]string{}
			_, err = u.uploadStdin(t.Context(), &task.Inputs{}, prefix)
			if tt.wantErr == "" && (err != nil || !bytes.Equal(store.content, content)) {
				t.Errorf("uploaded %q with the error %v, want all of stdin", store.content, err)
			}
			if tt.wantErr != "" && (err == nil || !strings.Contains(err.Error(), tt.wantErr) || store.content != nil) {
				t.Errorf("uploaded %q with the error %v, want no upload and %q", store.content, err, tt.wantErr)
			}
			if left, _ := os.ReadDir(spool); len(left) > 0 {
				t.Errorf("temporary files are left: %v", left)
			}
		})
	}
}
