package wal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// ErrReadOnly means that the log was opened read-only.
var ErrReadOnly = errors.New("wal: opened read-only")

// OpenReadOnly opens the log of a directory that no server is using, and applies the same recovery
// rules as Open. It modifies nothing and needs no write permission. Several readers may have the
// log open at the same time. Methods that write fail with ErrReadOnly. Only the options Dir, FS and
// the sizes are used.
func OpenReadOnly(o Options) (*Log, error) {
	o = o.withDefaults()
	d := &directory{fs: readOnly{o.FS}, path: o.Dir}
	if err := d.openToRead(); err != nil {
		return nil, fmt.Errorf("wal: data directory %s: %w", o.Dir, err)
	}
	l := &Log{
		opts: o, dir: d, files: map[uint64]segmentFile{}, err: ErrReadOnly,
		wanted: make(chan struct{}, 1), housekeeping: make(chan struct{}, 1),
	}
	if err := l.recoverReadOnly(); err != nil {
		return nil, errors.Join(err, l.release())
	}
	return l, nil
}

// ReadOnly reports whether the log was opened with [OpenReadOnly].
func (l *Log) ReadOnly() bool {
	_, ok := l.dir.fs.(readOnly)
	return ok
}

// ReadIdentity returns the caller-defined lines of the identity file in dir, without locking the directory.
func ReadIdentity(dir string) ([]byte, error) {
	d := &directory{fs: OS, path: dir}
	err := d.readIdentity()
	return d.extra, err
}

func (d *directory) readIdentity() error {
	b, err := readFile(d.fs, d.file(identityFile))
	if err != nil {
		return fmt.Errorf("read identity: %w", err)
	}
	return d.decodeIdentity(b)
}

func (d *directory) openToRead() (err error) {
	if err := d.readIdentity(); err != nil {
		return err
	}
	if d.lock, err = d.fs.Lock(d.file(lockFile)); err != nil {
		return err
	}
	if d.handle, err = d.fs.OpenDir(d.path); err != nil {
		return errors.Join(err, d.lock.Close())
	}
	return nil
}

func (l *Log) recoverReadOnly() error {
	names, err := l.dir.fs.ReadDir(l.dir.path)
	if err != nil {
		return fmt.Errorf("wal: list %s: %w", l.dir.path, err)
	}
	b, err := readFile(l.dir.fs, l.dir.file(watermarkFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("wal: read watermark: %w", err)
	}
	mark, ok := decodeWatermark(b)
	l.recovered.Unmarked = !ok
	var segments []uint64
	for _, name := range names {
		if n, ok := parseNumber(name, segmentSuffix); ok {
			segments = append(segments, n)
		}
	}
	if len(segments) == 0 {
		return &DamageError{File: l.dir.path, Reason: "no log"}
	}
	slices.Sort(segments)
	return l.replay(segments, mark)
}

// readOnly wraps an FS and rejects all modifications.
type readOnly struct{ FS }

func (readOnly) MkdirAll(string) error       { return ErrReadOnly }
func (readOnly) Create(string) (File, error) { return nil, ErrReadOnly }
func (readOnly) Rename(string, string) error { return ErrReadOnly }
func (readOnly) Remove(string) error         { return ErrReadOnly }

func (r readOnly) Open(name string) (File, error) {
	if r.FS != OS {
		f, err := r.FS.Open(name)
		return readOnlyFile{f}, err
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	return readOnlyFile{&osFile{File: f}}, nil
}

// Lock takes a shared lock, which excludes servers but not other readers. It does not create a
// missing lock file, because a server running as another user could not open that file later. A
// directory without a lock file therefore stays unlocked.
func (r readOnly) Lock(name string) (io.Closer, error) {
	if r.FS != OS {
		return r.FS.Lock(name)
	}
	f, err := os.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return io.NopCloser(nil), nil
	}
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB); err != nil {
		f.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, ErrLocked
		}
		return nil, fmt.Errorf("lock %s: %w", name, err)
	}
	return f, nil
}

// readOnlyFile wraps a File and rejects all writes.
type readOnlyFile struct{ File }

func (readOnlyFile) WriteAt([]byte, int64) (int, error) { return 0, ErrReadOnly }
func (readOnlyFile) WriteSync([]byte, int64) error      { return ErrReadOnly }
func (readOnlyFile) Datasync() error                    { return ErrReadOnly }
