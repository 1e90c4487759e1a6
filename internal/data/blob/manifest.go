package blob

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// Limits of one [Manifest].
const (
	MaxEntries       = 100_000
	MaxManifestBytes = 64 << 20
)

// A Manifest lists a directory tree in the order of its paths, so a directory precedes its
// contents. Its encoding is JSON Lines.
type Manifest []Entry

// An Entry is a file, a symbolic link or a directory. It is a directory if Blob and Link are empty.
//
//mw:record File manifest entry: One line of a manifest in the blob store.
type Entry struct {
	Path     Name        `json:"path"`               // relative and slash-separated
	Blob     Ref         `json:"blob,omitempty"`     // a file's content; a hard link has it too
	Link     Name        `json:"link,omitempty"`     // the target of a symbolic link; a directory has neither Blob nor Link
	Perm     fs.FileMode `json:"mode,omitempty"`     // the permissions
	Modified int64       `json:"modified,omitempty"` // the modification time, in Unix seconds

	// A reader that ignores the fields below still obtains the right content for every path.
	Nanos    int  `json:"nanos,omitempty"`     // the fraction of Modified
	Epoch    bool `json:"epoch,omitempty"`     // Modified is 0 because the time is the start of 1970, not unknown
	Sticky   bool `json:"sticky,omitempty"`    // a directory has the sticky bit
	HardLink Name `json:"hard_link,omitempty"` // the path of the same file's only entry without HardLink
}

// NewEntry returns an entry with the permissions and the modification time of a local file.
func NewEntry(name string, info fs.FileInfo) Entry {
	t := info.ModTime()
	return Entry{
		Path: Name(name), Perm: info.Mode().Perm(), Sticky: info.IsDir() && info.Mode()&fs.ModeSticky != 0,
		Modified: t.Unix(), Nanos: t.Nanosecond(), Epoch: t.Unix() == 0,
	}
}

// ModTime returns the entry's modification time, or the zero time if it is unknown.
func (e Entry) ModTime() time.Time {
	if e.Modified == 0 && !e.Epoch {
		return time.Time{}
	}
	return time.Unix(e.Modified, int64(e.Nanos))
}

// Mode returns the entry's type and permissions.
func (e Entry) Mode() fs.FileMode {
	switch {
	case e.Blob != "":
		return e.Perm
	case e.Link != "":
		return e.Perm | fs.ModeSymlink
	case e.Sticky:
		return e.Perm | fs.ModeDir | fs.ModeSticky
	}
	return e.Perm | fs.ModeDir
}

// A Name is a file path. In JSON it is a string, or {"base64":"…"} if it is not valid UTF-8.
type Name string

type binaryName struct {
	Base64 []byte `json:"base64"`
}

// MarshalJSON implements [json.Marshaler].
func (n Name) MarshalJSON() ([]byte, error) {
	if utf8.ValidString(string(n)) {
		return json.Marshal(string(n))
	}
	return json.Marshal(binaryName{[]byte(n)})
}

// UnmarshalJSON implements [json.Unmarshaler].
func (n *Name) UnmarshalJSON(data []byte) error {
	if data[0] != '{' {
		return json.Unmarshal(data, (*string)(n))
	}
	var b binaryName
	err := json.Unmarshal(data, &b)
	*n = Name(b.Base64)
	return err
}

// A ConflictError reports that two different entries have the same path.
type ConflictError struct{ Path Name }

func (e *ConflictError) Error() string {
	return fmt.Sprintf("two different files have the path %q", e.Path)
}

// NewManifest sorts the entries in place and keeps the newest of any duplicates. It returns a
// [ConflictError] if two entries with the same path differ in type or content.
func NewManifest(entries []Entry) (Manifest, error) {
	slices.SortStableFunc(entries, func(a, b Entry) int {
		if a.Path != b.Path {
			return cmp.Compare(a.Path, b.Path)
		}
		return cmp.Or(b.ModTime().Compare(a.ModTime()), cmp.Compare(a.Perm, b.Perm))
	})
	entries = slices.CompactFunc(entries, func(a, b Entry) bool { return a.Path == b.Path && a.Blob == b.Blob && a.Link == b.Link })
	for i := 1; i < len(entries); i++ {
		if entries[i].Path == entries[i-1].Path {
			return nil, &ConflictError{entries[i].Path}
		}
	}
	return entries, nil
}

// Count returns the number of files and symbolic links. If there are none, it counts the directories.
func (m Manifest) Count() (files int) {
	for _, e := range m {
		if !e.Mode().IsDir() {
			files++
		}
	}
	return cmp.Or(files, len(m))
}

// Digest identifies the tree's paths, contents and executable bits. It equals the reference of the manifest
// that version 1.1.0 uploads for the same tree, so idempotency keys stay valid across versions.
func (m Manifest) Digest() Ref {
	plain := make(Manifest, len(m))
	for i, e := range m {
		plain[i] = Entry{Path: e.Path, Blob: e.Blob, Link: e.Link, Perm: 0o644}
		if e.Mode().IsDir() || e.Perm&0o100 != 0 {
			plain[i].Perm = 0o755
		}
	}
	return Sum(plain.Encode())
}

// Encode is the inverse of [ParseManifest].
func (m Manifest) Encode() []byte {
	var b bytes.Buffer
	lines := json.NewEncoder(&b)
	for _, e := range m {
		_ = lines.Encode(e) // cannot fail for these field types
	}
	return b.Bytes()
}

// ErrMalformed reports that a blob does not have the expected format.
var ErrMalformed = errors.New("malformed content")

// ParseManifest parses and validates a manifest. Every path stays inside the tree, and its parent
// is a directory of the manifest, so no path passes through a link.
func ParseManifest(data []byte) (Manifest, error) {
	var m Manifest
	dirs := map[string]bool{".": true}
	for line := range bytes.Lines(data) {
		var e Entry
		err := json.Unmarshal(line, &e)
		name := string(e.Path)
		switch {
		case err != nil:
		case len(m) == MaxEntries:
			err = fmt.Errorf("more than %d entries", MaxEntries)
		case name == "." || path.Base(name) == ".." || path.Clean(name) != name || !dirs[path.Dir(name)] || strings.Contains(name+string(e.Link), "\x00"):
			err = fmt.Errorf("invalid path %.100q", name)
		case len(m) > 0 && m[len(m)-1].Path >= e.Path:
			err = errors.New("the paths are not sorted")
		case e.Blob != "" && (e.Link != "" || !e.Blob.Valid()) || e.Perm != e.Perm.Perm():
			err = errors.New("invalid blob or mode")
		}
		if err != nil {
			return nil, fmt.Errorf("%w: line %d of a manifest: %v", ErrMalformed, len(m)+1, err)
		}
		if m = append(m, e); e.Mode().IsDir() {
			dirs[name] = true
		}
	}
	return m, nil
}

// Below returns the entries inside a directory, with paths relative to that directory.
func (m Manifest) Below(dir string) (below Manifest) {
	prefix := dir + "/"
	i, _ := slices.BinarySearchFunc(m, prefix, func(e Entry, p string) int { return strings.Compare(string(e.Path), p) })
	for _, e := range m[i:] {
		rest, ok := strings.CutPrefix(string(e.Path), prefix)
		if !ok {
			break
		}
		e.Path, e.HardLink = Name(rest), Name(strings.TrimPrefix(string(e.HardLink), prefix))
		below = append(below, e)
	}
	return below
}

// ReadManifest downloads and parses a manifest.
func (s Store) ReadManifest(ctx context.Context, key string) (Manifest, error) {
	data, err := s.ReadAll(ctx, key, MaxManifestBytes)
	if err != nil {
		return nil, err
	}
	return ParseManifest(data)
}
