package records

import (
	"strconv"
	"strings"
)

// This file defines the syntax of the references to blobs that records contain.

// hashDigits is the length of a SHA-256 in hex.
const hashDigits = 64

// BlobSize returns the size of the content that a reference such as "2cf24d…9824-5" identifies, or -1 if the
// reference is malformed.
func BlobSize(ref string) int64 {
	digits, size, _ := strings.Cut(ref, "-")
	n, err := strconv.ParseInt(size, 10, 64)
	if err != nil || n < 0 || strconv.FormatInt(n, 10) != size || len(digits) != hashDigits || strings.Trim(digits, "0123456789abcdef") != "" {
		return -1
	}
	return n
}

// ValidBlobRef reports whether a reference is well formed.
func ValidBlobRef(ref string) bool { return BlobSize(ref) >= 0 }

// TransferPath returns the path of a transferred file's copy, relative to the scratch directory. An absolute path
// gets a leading dot, and each ".." becomes "__". Clients and workers must agree on the result.
//
// The path is not cleaned: a command may depend on a trailing slash or a leading "./", and "link/.." is not ".".
func TransferPath(path string) string {
	elements := strings.Split(path, "/")
	for i, element := range elements {
		if element == ".." {
			elements[i] = "__"
		}
	}
	if strings.HasPrefix(path, "/") {
		elements[0] = "."
	}
	return strings.Join(elements, "/")
}

// ValidBlobPath reports whether path is safe as a namespace or key: its elements consist of lowercase
// letters, digits, dashes and dots, and do not start with a dot.
func ValidBlobPath(path string) bool {
	for element := range strings.SplitSeq(path, "/") {
		if element == "" || element[0] == '.' || len(element) > 200 || strings.Trim(element, "abcdefghijklmnopqrstuvwxyz0123456789-.") != "" {
			return false
		}
	}
	return len(path) <= 512
}
