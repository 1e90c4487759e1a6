package filetree

import (
	"path/filepath"
	"strings"
)

// A FileRelation states what two IDs of one path prove.
type FileRelation int

const (
	UnknownFile FileRelation = iota // the file systems do not identify their files, or an ID is missing
	SameFile                        // one machine or a shared file system; the file may have changed or been replaced
	OtherFile                       // separate files that only have the same path
)

// FileID returns the ID of a file or directory. The ID includes the parent directory, so it still matches
// after a rename has replaced the file, as in a log rotation.
func FileID(path string) string {
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil {
		return ""
	}
	return DirID(resolved) + "," + DirID(filepath.Dir(resolved))
}

// CompareFile returns the relation between two results of [FileID] for one path.
func CompareFile(first, second string) FileRelation {
	fileA, parentA, _ := strings.Cut(first, ",")
	fileB, parentB, _ := strings.Cut(second, ",")
	switch {
	case differ(fileA, fileB) && differ(parentA, parentB):
		return OtherFile
	case same(fileA, fileB), same(parentA, parentB) && !differ(fileA, fileB):
		return SameFile
	}
	return UnknownFile
}

// same reports whether two IDs of one path belong to the same file. When in doubt, it returns false.
func same(first, second string) bool {
	a, okA := parse(first)
	b, okB := parse(second)
	switch {
	case !okA || !okB || a.inode != b.inode:
		return false
	case a.boot == b.boot:
		return a.device == b.device
	}
	return a.kind != unknown && b.kind != unknown && (a.kind == network || b.kind == network)
}
