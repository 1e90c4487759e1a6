package blob

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/filetree"
)

// A Cache keeps downloaded blobs in a directory, and evicts the least recently used blobs to stay
// within a size limit. Callers receive copies, and each copy is verified, so a damaged cache file
// only causes another download. A Cache is safe for concurrent use.
type Cache struct {
	dir   string
	limit int64

	mu      sync.Mutex               // protects the fields below
	entries map[string]*list.Element // by file name
	recent  list.List                // of *cacheEntry; the least recently used is first
	used    int64
}

type cacheEntry struct {
	name     string
	cost     int64
	users    int           // protected by Cache.mu; an entry with users is not evicted
	download chan struct{} // capacity 1; a cancellable mutex that is held while the file is created
}

// fileOverhead is added to each blob's size, so that the limit also bounds the number of files.
const fileOverhead = 4096

// NewCache returns a cache of at most limit bytes, and adopts the files that are in dir. It creates
// dir on the first download.
func NewCache(dir string, limit int64) *Cache {
	c := &Cache{dir: dir, limit: limit, entries: make(map[string]*list.Element)}
	entries, _ := os.ReadDir(dir)
	var files []fs.FileInfo
	for _, e := range entries {
		if info, err := e.Info(); err == nil && RefOf(e.Name()).Size() == info.Size() {
			files = append(files, info)
		} else { // an unfinished download
			_ = os.Remove(filepath.Join(dir, e.Name()))
		}
	}
	slices.SortFunc(files, func(a, b fs.FileInfo) int { return a.ModTime().Compare(b.ModTime()) })
	for _, f := range files {
		c.add(f.Name())
	}
	c.evictLocked(limit)
	return c
}

func (c *Cache) add(name string) *list.Element {
	e := &cacheEntry{name: name, cost: RefOf(name).Size() + fileOverhead, download: make(chan struct{}, 1)}
	c.entries[name], c.used = c.recent.PushBack(e), c.used+e.cost
	return c.entries[name]
}

// evictLocked removes unused entries until at most target bytes are cached.
func (c *Cache) evictLocked(target int64) {
	for next := c.recent.Front(); next != nil && c.used > target; {
		item, e := next, next.Value.(*cacheEntry)
		if next = item.Next(); e.users == 0 {
			_ = os.Remove(filepath.Join(c.dir, e.name))
			c.recent.Remove(item)
			delete(c.entries, e.name)
			c.used -= e.cost
		}
	}
}

// acquire returns the entry for a key, or nil if the blob does not fit into the cache.
func (c *Cache) acquire(key string) *cacheEntry {
	name := strings.ReplaceAll(key, "/", ".") // namespaces stay separate
	c.mu.Lock()
	defer c.mu.Unlock()
	item := c.entries[name]
	if item == nil {
		free := c.limit - fileOverhead - RefOf(key).Size()
		if free < 0 {
			return nil
		}
		if c.evictLocked(free); c.used > free {
			return nil
		}
		item = c.add(name)
	}
	c.recent.MoveToBack(item)
	e := item.Value.(*cacheEntry)
	e.users++
	return e
}

func (c *Cache) release(e *cacheEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e.users--
}

// Clear removes all blobs that are not being copied.
func (c *Cache) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.evictLocked(0)
}

// Copy writes a blob to a file, replacing its content. Concurrent calls for one key share a
// download. A blob that does not fit into the cache or onto the disk twice bypasses the cache.
func (c *Cache) Copy(ctx context.Context, store Store, key string, to *os.File) error {
	if err := checkKey(key); err != nil {
		return err
	}
	var err error
	if e := c.acquire(key); e != nil {
		if err = c.copyCached(ctx, store, key, e, to); errors.Is(err, errCacheDamaged) {
			err = c.copyCached(ctx, store, key, e, to)
		}
		c.release(e)
		if !errors.Is(err, errCacheDamaged) && !errors.Is(err, syscall.ENOSPC) {
			return err
		}
	} else if err = downloadTo(ctx, store, key, to); !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	if errors.Is(err, syscall.ENOSPC) {
		c.Clear()
	}
	return downloadTo(ctx, store, key, to)
}

var errCacheDamaged = errors.New("the cached file is damaged")

func (c *Cache) copyCached(ctx context.Context, store Store, key string, e *cacheEntry, to *os.File) error {
	path := filepath.Join(c.dir, e.name)
	if err := c.fill(ctx, store, key, e, path); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err == nil {
		defer f.Close()
		if err = overwrite(to, &sizedReader{ctx, Verify(f, RefOf(key)), RefOf(key).Size()}); !errors.Is(err, ErrMismatch) {
			return err
		}
	}
	_ = os.Remove(path)
	return errCacheDamaged
}

// fill downloads the entry's file, unless it exists.
func (c *Cache) fill(ctx context.Context, store Store, key string, e *cacheEntry, path string) error {
	select {
	case e.download <- struct{}{}:
		defer func() { <-e.download }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if info, err := os.Lstat(path); err == nil && info.Mode().IsRegular() {
		_ = os.Chtimes(path, time.Time{}, time.Now()) // keeps the eviction order across restarts
		return nil
	}
	if err := cmp.Or(os.RemoveAll(path), os.MkdirAll(c.dir, 0o700)); err != nil {
		return err
	}
	return filetree.WriteAtomically(c.dir, "download-", path, func(f *os.File) error {
		return downloadTo(ctx, store, key, f)
	})
}

func downloadTo(ctx context.Context, store Store, key string, to *os.File) error {
	if err := downloadOnce(ctx, store, key, to); !errors.Is(err, ErrMismatch) {
		return err
	}
	return downloadOnce(ctx, store, key, to) // the damage may have happened in transit
}

func downloadOnce(ctx context.Context, store Store, key string, to *os.File) error {
	r, err := store.Open(ctx, key)
	if err != nil {
		return err
	}
	defer r.Close()
	return overwrite(to, r)
}

func overwrite(f *os.File, r io.Reader) error {
	if end, err := f.Seek(0, io.SeekEnd); err != nil || end > 0 {
		if _, err = f.Seek(0, io.SeekStart); err == nil {
			err = f.Truncate(0)
		}
		if err != nil {
			return err
		}
	}
	_, err := io.Copy(f, r)
	return err
}
