package foreground

import (
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/submit"
)

func TestFetchBacksUpLocalContent(t *testing.T) {
	defer func(start time.Time) { processStart = start }(processStart)
	tests := []struct {
		name    string
		edited  bool
		end     ending
		fetched []string
		want    map[string]string
	}{
		{"success", false, endSucceeded, []string{"new"}, map[string]string{"f": "new"}},
		{"local edit", true, endSucceeded, []string{"new"}, map[string]string{"f": "new", ".f.~1~": "old"}},
		{"equal content", true, endExited, []string{"old"}, map[string]string{"f": "old"}},
		{"repeated failure", false, endExited, []string{"part", "", ""}, map[string]string{"f": "", ".f.~1~": "old", ".f.~2~": "part"}},
		{"cancellation", true, endCancelled, []string{"new"}, map[string]string{"f": "old"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			processStart = time.Now().Add(time.Hour)
			if tt.edited {
				processStart = time.Now().Add(-time.Hour)
			}
			d := NewDownload(nil, t.TempDir(), nil)
			if err := os.WriteFile(filepath.Join(d.dir, "f"), []byte("old"), 0o600); err != nil {
				t.Fatal(err)
			}
			for _, text := range tt.fetched {
				files := func(_ bool, read func(submit.File, io.Reader) error) error {
					return read(submit.File{Path: "f", Size: int64(len(text)), Mode: 0o600}, strings.NewReader(text))
				}
				if err := d.save(t.Context(), files, func(string) ending { return tt.end }); err != nil {
					t.Fatal(err)
				}
			}
			entries, err := os.ReadDir(d.dir)
			if err != nil {
				t.Fatal(err)
			}
			got := make(map[string]string)
			for _, entry := range entries {
				data, err := os.ReadFile(filepath.Join(d.dir, entry.Name()))
				if err != nil {
					t.Fatal(err)
				}
				got[entry.Name()] = string(data)
			}
			if reported := len(d.editedBackups) + len(d.failedBackups); !maps.Equal(got, tt.want) || reported != len(tt.want)-1 {
				t.Errorf("files %q with %d reported backups, want %q", got, reported, tt.want)
			}
		})
	}
}
