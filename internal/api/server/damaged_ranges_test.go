package server

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/mwqueue/mw/internal/data/blobstore"
)

func TestLongRangesOfDamagedFilesFail(t *testing.T) {
	t.Parallel()
	dir := t.TempDir() // removed after the cluster has stopped
	f := newFixture(t)
	admin := f.client("admin")
	must(admin.ConfigureStore(t.Context(), blobstore.Change{Location: &blobstore.Location{URL: dir}}))
	f.await("the first probe", func() bool { return must(admin.StoreHealth(t.Context())).State == blobstore.StateOK })
	line := fmt.Sprintf("GET /v1/tasks/%s/", f.run("alice", `{"run":"seq 100000 | tee numbers"}`))
	archive := f.send("alice", line+"archive", "").text
	for _, end := range []int{100, 512, 5000, 300_000, len(archive) - 1} {
		f.expect(206, archive[50:end], "alice", line+"archive", "", "Range", fmt.Sprintf("bytes=50-%d", end-1))
	}

	must(0, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil || info.Size() < 100_000 { // The master's probe files come and go.
			return nil
		}
		must(0, os.Chmod(path, 0o600))
		return os.WriteFile(path, make([]byte, info.Size()), 0o600)
	}))
	for _, route := range []string{"output", "files/numbers", "archive"} {
		f.expect(422, "does not match its hash", "alice", line+route, "", "Range", "bytes=5000-5099")
	}
}
