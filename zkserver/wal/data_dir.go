package wal

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// formatVersion is the format version of all files in the data directory.
const formatVersion = 1

const (
	lockFile      = "LOCK"
	identityFile  = "IDENTITY"
	watermarkFile = "WATERMARK"
	listFile      = "LIST"
)

// A directory is a locked data directory.
type directory struct {
	fs   FS
	path string
	lock io.Closer

	handle Dir // kept open, so that syncing the directory needs no new file descriptor

	logID uint64 // random ID of this log, stored in the identity file, segments and snapshots
	extra []byte // extra lines that the caller stores in the identity file
}

func (d *directory) file(name string) string { return filepath.Join(d.path, name) }

// openDirectory creates or opens a data directory and locks it. For a new directory, it calls the
// extra function, which returns additional lines to store in the identity file.
func openDirectory(fsys FS, path string, extra func() []byte) (*directory, error) {
	d := &directory{fs: fsys, path: path}
	if err := fsys.MkdirAll(path); err != nil {
		return nil, fmt.Errorf("make data directory %s: %w", path, err)
	}
	err := d.checkNotForeign()
	if err != nil {
		return nil, err
	}
	if d.lock, err = fsys.Lock(d.file(lockFile)); err != nil {
		return nil, fmt.Errorf("data directory %s: %w", path, err)
	}
	if d.handle, err = fsys.OpenDir(path); err != nil {
		d.lock.Close()
		return nil, fmt.Errorf("open data directory: %w", err)
	}
	if err := d.loadIdentity(extra); err != nil {
		d.close()
		return nil, err
	}
	return d, nil
}

// close closes the directory and then releases the lock.
func (d *directory) close() error { return errors.Join(d.handle.Close(), d.lock.Close()) }

// checkNotForeign rejects a directory that has no identity file but contains other programs' files.
// It runs before any file is created, including the lock file.
func (d *directory) checkNotForeign() error {
	names, err := d.fs.ReadDir(d.path)
	if err != nil {
		return fmt.Errorf("list data directory: %w", err)
	}
	if slices.Contains(names, identityFile) {
		return nil
	}
	for _, name := range names {
		if !IsLogFile(name) && name != "lost+found" {
			return fmt.Errorf("data directory %s: %w: it has no %s but contains other files, such as %s; use an empty directory or one that mw created",
				d.path, ErrForeign, identityFile, name)
		}
	}
	return nil
}

// IsLogFile reports whether name is one of the file names that this package uses.
func IsLogFile(name string) bool {
	switch name {
	case lockFile, identityFile, watermarkFile, listFile:
		return true
	}
	_, segment := parseNumber(name, segmentSuffix)
	_, spare := parseNumber(name, spareSuffix)
	_, snapshot := parseSnapshot(name, snapshotSuffix)
	_, bad := parseSnapshot(name, snapshotSuffix+badSuffix)
	return segment || spare || snapshot || bad || isTempFile(name)
}

// isTempFile reports whether name is the name of one of this package's incomplete files.
func isTempFile(name string) bool {
	name, ok := strings.CutSuffix(name, tempSuffix)
	return ok && !strings.HasSuffix(name, tempSuffix) && IsLogFile(name)
}

// loadIdentity reads the identity file, or creates it in a new directory.
func (d *directory) loadIdentity(extra func() []byte) error {
	b, err := readFile(d.fs, d.file(identityFile))
	if err == nil {
		return d.decodeIdentity(b)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read identity: %w", err)
	}
	names, err := d.fs.ReadDir(d.path)
	if err != nil {
		return fmt.Errorf("list data directory: %w", err)
	}
	for _, name := range names {
		if IsLogFile(name) && name != lockFile && !isTempFile(name) {
			return &DamageError{File: d.file(identityFile), Reason: "missing, but there is " + name}
		}
	}
	d.logID = rand.Uint64()
	if extra != nil {
		d.extra = extra()
	}
	return d.replaceFile(identityFile, d.encodeIdentity())
}

// SetIdentity atomically replaces the caller-defined lines of the identity file (see
// [Options].Identity). The new lines are durable once it returns nil. After a power failure during
// the call, the file has either the old or the new lines.
func (l *Log) SetIdentity(lines []byte) error {
	d := *l.dir
	d.extra = slices.Clone(lines)
	if err := d.replaceFile(identityFile, d.encodeIdentity()); err != nil {
		return classifyError(err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dir.extra = d.extra
	return nil
}

func (d *directory) encodeIdentity() []byte {
	b := fmt.Appendf(nil, "mw data directory, format %d\nlog %016x\n%s", formatVersion, d.logID, d.extra)
	return fmt.Appendf(b, "crc32c %08x\n", crc32.Checksum(b, castagnoli()))
}

func (d *directory) decodeIdentity(b []byte) error {
	damaged := func(reason string) error { return &DamageError{File: d.file(identityFile), Reason: reason} }
	first, rest, _ := strings.Cut(string(b), "\n")
	number, ok := strings.CutPrefix(first, "mw data directory, format ")
	format, err := strconv.Atoi(number)
	if !ok || err != nil {
		return damaged("not the first line of an mw data directory")
	}
	if format != formatVersion {
		return fmt.Errorf("data directory %s: %w: it has format %d, this program reads format %d: run the version that wrote it, or use another directory",
			d.path, ErrVersion, format, formatVersion)
	}
	end := strings.LastIndex(rest, "crc32c ")
	logLine, extra, _ := strings.Cut(rest[:max(end, 0)], "\n")
	if d.logID, err = strconv.ParseUint(strings.TrimPrefix(logLine, "log "), 16, 64); err != nil {
		return damaged("no log number")
	}
	d.extra = []byte(extra)
	if string(d.encodeIdentity()) != string(b) {
		return damaged("checksum mismatch")
	}
	return nil
}

// replaceFile atomically and durably replaces a small file.
func (d *directory) replaceFile(name string, content []byte) error {
	err := d.writeFile(name+tempSuffix, content)
	if err == nil {
		err = d.fs.Rename(d.file(name+tempSuffix), d.file(name))
	}
	if err == nil {
		err = d.handle.Sync()
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", d.file(name), wrapDiskFull(err))
	}
	return nil
}

func (d *directory) writeFile(name string, content []byte) error {
	f, err := d.fs.Create(d.file(name))
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.WriteAt(content, 0); err != nil {
		return err
	}
	return f.Datasync()
}

func readFile(fsys FS, name string) ([]byte, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readAll(f, nil)
}

// readAll reads a whole file, reusing b if it is large enough.
func readAll(f File, b []byte) ([]byte, error) {
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	b = slices.Grow(b[:0], int(size))[:size]
	if n, err := f.ReadAt(b, 0); err != nil && !(errors.Is(err, io.EOF) && n == len(b)) {
		return nil, err
	}
	return b, nil
}

// List returns the data last written by SetList, or nil.
func (l *Log) List() ([]byte, error) {
	b, err := readFile(l.dir.fs, l.dir.file(listFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read %s: %w", l.dir.file(listFile), err)
	}
	return b, nil
}

// SetList atomically replaces the content of the file named LIST with b. The log does not interpret
// the content. Versions of mw that do not use the file ignore it.
func (l *Log) SetList(b []byte) error {
	if err := l.dir.replaceFile(listFile, b); err != nil {
		return classifyError(err)
	}
	return nil
}
