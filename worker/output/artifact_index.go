package output

import (
	"hash/maphash"
	"io/fs"
	"maps"
	"strings"
	"sync"
)

// fileIndex tracks which attempts may have files in the store. A new attempt must remove stale
// files that have its name, and the index lets most attempts skip that step. Until the first
// directory listing, the index assumes that every attempt has files. Its methods are safe for
// concurrent use.
type fileIndex struct {
	mu   sync.Mutex   // protects the fields below
	seed maphash.Seed // names are stored as hashes; a collision only causes a false positive
	// By name hash: the number of the last listing at which the attempt had, or was about to
	// create, files.
	last   map[uint64]uint32
	number uint32 // number of the latest listing, starting at 1
	listed bool   // a listing has completed since the directory was opened
}

// reset clears the index after the directory was reopened.
func (l *fileIndex) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seed, l.last, l.listed = maphash.MakeSeed(), make(map[uint64]uint32), false
	l.number++ // invalidates any listing in progress
}

// mayHaveFiles reports whether an attempt may have files.
func (l *fileIndex) mayHaveFiles(attempt string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, may := l.last[maphash.String(l.seed, attempt)]
	return may || !l.listed
}

// add records an attempt before it creates files.
func (l *fileIndex) add(attempt string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last[maphash.String(l.seed, attempt)] = l.number
}

// begin starts a directory listing and returns its number. Running attempts may create files during
// the listing, so they are marked as having files. The running function is called under the lock,
// so that no new attempt is missed.
func (l *fileIndex) begin(running func() []string) (number uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.number++
	for _, attempt := range running() {
		l.last[maphash.String(l.seed, attempt)] = l.number
	}
	return l.number
}

// end completes the listing with the given number, and drops attempts that have no files.
func (l *fileIndex) end(number uint32, files []fs.DirEntry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if number != l.number {
		return
	}
	for _, f := range files {
		l.last[maphash.String(l.seed, attemptOf(f.Name()))] = l.number
	}
	maps.DeleteFunc(l.last, func(_ uint64, listing uint32) bool { return listing < l.number })
	l.listed = true
}

// attemptOf returns the prefix of a file name that identifies its attempt.
func attemptOf(name string) string { return name[:strings.LastIndexByte(name, '.')+1] }
