package blobstore

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/sys/filetree"
)

// Each blob is one file, named NUMBER_KIND_KEY. The number has 16 hex digits and gives the upload order.
// The kind is "blob", "manifest" or "link". The key has "+" in place of "/". A file gets its name when it is
// complete, because another process may read the directory.

const (
	partialPrefix = "partial-"

	// maxPartialAge is the age at which an incomplete file counts as the remains of a crash.
	maxPartialAge = time.Hour
)

func fileName(number uint64, item SpoolItem) string {
	kind := "blob"
	if item.IsManifest {
		kind = "manifest"
	} else if item.Link != nil {
		kind = "link"
	}
	return fmt.Sprintf("%016x_%s_%s", number, kind, strings.ReplaceAll(item.Key, "/", "+"))
}

// parseFileName is the inverse of fileName.
func parseFileName(name string) (number uint64, item SpoolItem, ok bool) {
	digits, rest, _ := strings.Cut(name, "_")
	kind, key, _ := strings.Cut(rest, "_")
	number, err := strconv.ParseUint(digits, 16, 63)
	item = SpoolItem{Key: strings.ReplaceAll(key, "+", "/"), IsManifest: kind == "manifest"}
	if kind == "link" {
		item.Link = new(SpoolLink) // the file holds the target
	}
	isKey := blob.ValidPath(item.Key) && blob.RefOf(item.Key).Valid()
	return number, item, err == nil && isKey && fileName(number, item) == name
}

func fileEntry(item SpoolItem, path string, added time.Time) *entry {
	item.Source = func() (io.ReadCloser, error) { return os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW, 0) }
	if item.Link != nil {
		item.Source = func() (io.ReadCloser, error) { return openLink(path, blob.RefOf(item.Key).Size()) }
	}
	return &entry{SpoolItem: item, path: path, added: added}
}

// load queues the files in the directory. It leaves files with other names alone.
func (s *Spool) load() error {
	files, err := os.ReadDir(s.cfg.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, f := range files {
		info, err := f.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return err
		}
		path := filepath.Join(s.cfg.Dir, f.Name())
		if strings.HasPrefix(f.Name(), partialPrefix) && time.Since(info.ModTime()) > maxPartialAge {
			_ = os.Remove(path)
		}
		number, item, ok := parseFileName(f.Name())
		if !ok || !f.Type().IsRegular() {
			continue
		}
		s.queue = append(s.queue, fileEntry(item, path, info.ModTime()))
		s.bytes, s.next = s.bytes+cost(item), number+1
	}
	return err
}

// copyAll makes durable copies of all items, or of none.
func (s *Spool) copyAll(first uint64, items []SpoolItem) (entries []*entry, err error) {
	for i, item := range items {
		e, err := s.copyOne(first+uint64(i), item)
		if err != nil {
			removeFiles(entries)
			return nil, err
		}
		entries = append(entries, e)
	}
	if err := cmp.Or(filetree.SyncDir(s.cfg.Dir), filetree.SyncDir(filepath.Dir(s.cfg.Dir))); err != nil {
		removeFiles(entries)
		return nil, err
	}
	return entries, nil
}

func (s *Spool) copyOne(number uint64, item SpoolItem) (*entry, error) {
	if s.cfg.Dir == "" {
		return nil, errors.New("there is no directory for a spool")
	}
	if err := os.MkdirAll(s.cfg.Dir, 0o700); err != nil {
		return nil, err
	}
	path := filepath.Join(s.cfg.Dir, fileName(number, item))
	fill := func(f *os.File) error { return cmp.Or(writeItem(f, item), f.Sync()) }
	if err := filetree.WriteAtomically(s.cfg.Dir, partialPrefix, path, fill); err != nil {
		return nil, err
	}
	return fileEntry(item, path, time.Now()), nil
}

func writeItem(w io.Writer, item SpoolItem) error {
	if item.Link != nil {
		return json.NewEncoder(w).Encode(item.Link)
	}
	source, err := item.Source()
	if err != nil {
		return err
	}
	defer source.Close()
	_, err = io.Copy(w, blob.Verify(source, blob.RefOf(item.Key)))
	return err
}

// removeFiles deletes the entries' copies, and returns the space that they took.
func removeFiles(entries []*entry) (bytes int64) {
	for _, e := range entries {
		_ = os.Remove(e.path) // a file that stays is uploaded again after a restart
		bytes += cost(e.SpoolItem)
	}
	return bytes
}
