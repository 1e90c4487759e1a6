package spool

import (
	"cmp"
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

	"github.com/mwqueue/mw/internal/blob"
)

// Each blob is one file, named NUMBER_KIND_KEY. The number has 16 hex digits and gives the upload order.
// The kind is "blob" or "manifest". The key has "+" in place of "/". A file that a crash has left
// incomplete does not match its key, and is deleted.

func fileName(number uint64, item Item) string {
	kind := "blob"
	if item.IsManifest {
		kind = "manifest"
	}
	return fmt.Sprintf("%016x_%s_%s", number, kind, strings.ReplaceAll(item.Key, "/", "+"))
}

// parseFileName is the inverse of fileName.
func parseFileName(name string) (number uint64, item Item, ok bool) {
	digits, rest, _ := strings.Cut(name, "_")
	kind, key, _ := strings.Cut(rest, "_")
	number, err := strconv.ParseUint(digits, 16, 63)
	item = Item{Key: strings.ReplaceAll(key, "+", "/"), IsManifest: kind == "manifest"}
	isKey := blob.ValidPath(item.Key) && blob.RefOf(item.Key).Valid()
	return number, item, err == nil && isKey && fileName(number, item) == name
}

func fileEntry(item Item, path string, added time.Time) *entry {
	item.Source = func() (io.ReadCloser, error) { return os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW, 0) }
	return &entry{Item: item, path: path, added: added}
}

// load queues the files in the directory. It leaves files with other names alone.
func (s *Spool) load() error {
	files, err := os.ReadDir(s.cfg.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, f := range files {
		number, item, ok := parseFileName(f.Name())
		if !ok || !f.Type().IsRegular() {
			continue
		}
		info, err := f.Info()
		if err != nil {
			return err
		}
		s.queue = append(s.queue, fileEntry(item, filepath.Join(s.cfg.Dir, f.Name()), info.ModTime()))
		s.bytes, s.next = s.bytes+cost(item), number+1
	}
	return err
}

// copyAll makes durable copies of all items, or of none.
func (s *Spool) copyAll(first uint64, items []Item) (entries []*entry, err error) {
	for i, item := range items {
		e, err := s.copyOne(first+uint64(i), item)
		if err != nil {
			removeFiles(entries)
			return nil, err
		}
		entries = append(entries, e)
	}
	if s.cfg.Dir != "" {
		err = cmp.Or(syncDir(s.cfg.Dir), syncDir(filepath.Dir(s.cfg.Dir)))
	}
	if err != nil {
		removeFiles(entries)
		return nil, err
	}
	return entries, nil
}

func (s *Spool) copyOne(number uint64, item Item) (*entry, error) {
	source, err := item.Source()
	if err != nil {
		return nil, err
	}
	defer source.Close()
	content := blob.Verify(source, blob.RefOf(item.Key))
	if s.cfg.Dir == "" {
		data, err := io.ReadAll(content)
		item.Source = blob.Bytes(data)
		return &entry{Item: item, added: time.Now()}, err
	}
	if err := os.MkdirAll(s.cfg.Dir, 0o700); err != nil {
		return nil, err
	}
	path := filepath.Join(s.cfg.Dir, fileName(number, item))
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	_, err = io.Copy(f, content)
	if err = cmp.Or(err, f.Sync(), f.Close()); err != nil {
		_ = os.Remove(path)
		return nil, err
	}
	return fileEntry(item, path, time.Now()), nil
}

func syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Sync(); !errors.Is(err, syscall.EINVAL) { // some network file systems cannot sync directories
		return err
	}
	return nil
}

// removeFiles deletes the entries' copies, and returns the space that they took.
func removeFiles(entries []*entry) (bytes int64) {
	for _, e := range entries {
		if e.path != "" {
			_ = os.Remove(e.path) // a file that stays is uploaded again after a restart
		}
		bytes += cost(e.Item)
	}
	return bytes
}
