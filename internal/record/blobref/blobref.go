// Package blobref defines the syntax of the references to blobs that records contain. It does no I/O.
package blobref

import (
	"strconv"
	"strings"
)

// hashDigits is the length of a SHA-256 in hex.
const hashDigits = 64

// Size returns the size of the content that a reference such as "2cf24d…9824-5" identifies, or -1 if the
// reference is malformed.
func Size(ref string) int64 {
	digits, size, _ := strings.Cut(ref, "-")
	n, err := strconv.ParseInt(size, 10, 64)
	if err != nil || n < 0 || strconv.FormatInt(n, 10) != size || len(digits) != hashDigits || strings.Trim(digits, "0123456789abcdef") != "" {
		return -1
	}
	return n
}

// Valid reports whether a reference is well formed.
func Valid(ref string) bool { return Size(ref) >= 0 }

// ValidPath reports whether path is safe as a namespace or key: its elements consist of lowercase
// letters, digits, dashes and dots, and do not start with a dot.
func ValidPath(path string) bool {
	for element := range strings.SplitSeq(path, "/") {
		if element == "" || element[0] == '.' || len(element) > 200 || strings.Trim(element, "abcdefghijklmnopqrstuvwxyz0123456789-.") != "" {
			return false
		}
	}
	return len(path) <= 512
}
