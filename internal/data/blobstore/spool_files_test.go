package blobstore

import (
	"path/filepath"
	"testing"

	"github.com/mwqueue/mw/internal/data/blob"
)

func FuzzParseFileName(f *testing.F) {
	f.Add(fileName(7, SpoolItem{Key: blob.Key("tasks/a/b", blob.Sum(nil)), IsManifest: true}))
	f.Add(fileName(7, SpoolItem{Key: blob.Key("../a", blob.Sum(nil))}))
	f.Fuzz(func(t *testing.T, name string) {
		if _, item, ok := parseFileName(name); ok && !filepath.IsLocal(item.Key) {
			t.Errorf("%q has the key %q, which leaves the store", name, item.Key)
		}
	})
}
