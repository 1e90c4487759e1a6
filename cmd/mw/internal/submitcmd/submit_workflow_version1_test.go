package submitcmd

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Each JSON file is the body that "mw submit --file" of release 1.3.0 sends to POST /v1/specs/workflow for the YAML
// file. Never record them with a later release.
func TestVersion1CompilesAsIn130(t *testing.T) {
	files := must(filepath.Glob("testdata/version1/*.yaml"))
	if len(files) == 0 {
		t.Fatal("found no workflow files")
	}
	for _, name := range files {
		var want any
		must(0, json.Unmarshal(must(os.ReadFile(strings.TrimSuffix(name, "yaml")+"json")), &want))
		for _, version := range []string{"", "version: 1\n"} {
			w, err := workflowOf(t, version+string(must(os.ReadFile(name))))
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			var got any
			must(0, json.Unmarshal(w.spec.Encode(), &got))
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("%s: %s", name, diff)
			}
		}
	}
}
