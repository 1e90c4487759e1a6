package dirid

import (
	"path/filepath"
	"strings"
)

// A Relation states what two IDs of one path prove.
type Relation int

const (
	Unknown Relation = iota // the file systems do not identify their files, or an ID is missing
	Same                    // one machine or a shared file system; the file may have changed or been replaced
	Other                   // separate files that only have the same path
)

// OfFile returns the ID of a file or directory. The ID includes the parent directory, so it still matches
// after a rename has replaced the file, as in a log rotation.
func OfFile(path string) string {
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil {
		return ""
	}
	return Of(resolved) + "," + Of(filepath.Dir(resolved))
}

// Compare returns the relation between two results of [OfFile] for one path.
func Compare(first, second string) Relation {
	fileA, parentA, _ := strings.Cut(first, ",")
	fileB, parentB, _ := strings.Cut(second, ",")
	switch {
	case differ(fileA, fileB) && differ(parentA, parentB):
		return Other
	case same(fileA, fileB), same(parentA, parentB) && !differ(fileA, fileB):
		return Same
	}
	return Unknown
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
