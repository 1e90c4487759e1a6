package limits

import (
	"fmt"
	"strings"
	"unicode"
)

// This file defines the names and records of limits per key.
//
// A keyed name has the form "prefix:key", such as "tenant:acme". The limit whose name is the pattern
// "tenant:*" applies to each of these names separately, unless the name has a limit of its own.

// PerKeyCapability is the capability of masters to enforce limits per key, and of workers to accept keyed names.
const PerKeyCapability = "key_limits"

// maxKey is the maximum length of a key in bytes.
const maxKey = 128

// IsKeyed reports whether a name is a keyed name or a pattern.
func IsKeyed(name string) bool { return strings.Contains(name, ":") }

// IsPattern reports whether a name stands for all keys of its prefix.
func IsPattern(name string) bool {
	_, key, _ := strings.Cut(name, ":")
	return key == "*"
}

// Pattern returns the pattern that covers a keyed name.
func Pattern(name string) string {
	prefix, _, _ := strings.Cut(name, ":")
	return prefix + ":*"
}

// CheckKey returns an error unless the part of a name after its first colon is valid.
func CheckKey(key string) error {
	isBad := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("._-@:+", r)
	}
	if key == "" || len(key) > maxKey || strings.ContainsFunc(key, isBad) {
		return fmt.Errorf("want up to %d letters, digits and characters of ._-@:+ after the colon", maxKey)
	}
	return nil
}

// FindPattern returns the keyed name among a task's resources, or "" if there is none. A valid spec has at
// most one.
func FindPattern(needs map[string]int64) string {
	for name := range needs {
		if IsKeyed(name) {
			return name
		}
	}
	return ""
}
