package blobstore

import (
	"os"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/zkserver/reference"
)

func TestInteropCopyOfApacheZooKeeperDeletesNothing(t *testing.T) {
	reference.Need(t)
	store, data, copied := t.TempDir(), t.TempDir(), t.TempDir()
	start := func(dir string) *site {
		return connectSite(t, coordinator.Config{Servers: []string{reference.Start(t, "dataDir="+dir, "preAllocSize=64").Addr()}})
	}
	original := start(data)
	Must(0, original.s.EnsureTree(t.Context()))
	Must(original.startMasters().set(store))
	old := Must(original.run("old", "old"))
	Must(original.Collect(t.Context()))
	Must(0, os.CopyFS(copied, os.DirFS(data)))
	newer := Must(original.run("newer", "newer"))

	other := start(copied)
	_ = other.s.Delete(t.Context(), collectorPath, coordinator.AnyVersion) // saves the wait for a copied session
	other.remove(old)
	other.startMasters().wantSuspended("")
	original.wantStored(true, old.output, newer.input, newer.output)

	Must(other.Adopt(t.Context()))
	original.wantSuspended(lostToOther)
	original.wantStored(true, newer.input, newer.output)
}
