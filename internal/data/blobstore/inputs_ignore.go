package blobstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/git-pkgs/gitignore"
)

// ignoreFile lists the files that are not uploaded from a directory, in the syntax of .gitignore.
const ignoreFile = ".mwignore"

// ignoreRules holds the ignore files of one input. Paths are relative to the scratch directory.
type ignoreRules struct{ matcher gitignore.Matcher }

// load adds the ignore file of the local directory dir, whose path in the scratch directory is name.
func (r *ignoreRules) load(dir, name string) error {
	file := filepath.Join(dir, ignoreFile)
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if slices.Contains(data, 0) { // No rule of a UTF-16 file would match.
		return fmt.Errorf("%s contains NUL bytes; save it as UTF-8", file)
	}
	r.add(string(data), name)
	return nil
}

func (r *ignoreRules) add(text, dir string) {
	if dir == "." {
		dir = ""
	}
	// The matcher differs from Git in two rules: a pattern that ends with a single backslash matches nothing,
	// and a double backslash does not protect a trailing space.
	var patterns []byte
	for line := range strings.Lines(strings.TrimPrefix(text, "\uFEFF")) {
		line = strings.TrimRight(line, "\r\n")
		trimmed := strings.TrimRight(line, " ")
		if backslashes := len(trimmed) - len(strings.TrimRight(trimmed, `\`)); backslashes%2 == 0 {
			patterns = fmt.Appendln(patterns, plainSlashes(trimmed))
		} else if line != trimmed {
			patterns = fmt.Appendln(patterns, plainSlashes(line))
		}
	}
	r.matcher.AddPatterns(patterns, dir)
}

// includeSubdirectories overrides the rules that exclude a direct subdirectory of dir.
func (r *ignoreRules) includeSubdirectories(dir string) { r.add("!/*/", dir) }

func (r *ignoreRules) excludes(name string, isDir bool) bool { return r.matcher.MatchPath(name, isDir) }

var (
	// patternToken matches an escaped character or a bracket expression. Its groups are the opening of the
	// expression and its items.
	patternToken = regexp.MustCompile(`\\.|(\[[!^]?)(\]?(?:\[:[a-z]+:\]|\\.|[^\]\\])*)\]`)

	// bracketItem matches a class, a character or a range. Its groups are the first and the last character.
	bracketItem = regexp.MustCompile(`\[:[a-z]+:\]|\\?(.)(?:-\\?(.))?`)
)

// plainSlashes rewrites a rule so that every slash is a separator, as the matcher expects. Git also accepts a
// slash in brackets or after a backslash.
func plainSlashes(rule string) string {
	pattern := strings.TrimPrefix(rule, "!")
	plain := patternToken.ReplaceAllStringFunc(pattern, func(token string) string {
		if token[0] == '\\' {
			return strings.Replace(token, `\/`, "/", 1)
		}
		parts := patternToken.FindStringSubmatch(token)
		return parts[1] + bracketItem.ReplaceAllStringFunc(parts[2], withoutSlash) + "]"
	})
	switch {
	case plain == pattern, rule[0] == '#':
		return rule
	case strings.HasPrefix(pattern, `\/`), strings.HasSuffix(pattern, `\/`) && !strings.HasSuffix(plain, `\/`):
		return "" // No path starts or ends with a slash.
	}
	return strings.TrimSuffix(rule, pattern) + "/" + strings.TrimPrefix(plain, "/") // Any slash anchors a rule.
}

// withoutSlash removes the slash from an item of a bracket expression, where it never matches.
func withoutSlash(item string) string {
	switch ends := bracketItem.FindStringSubmatch(item); {
	case ends[1] == "/" && ends[2] > "/":
		return `0-\` + ends[2]
	case ends[1] == "/":
		return "\x00-\x00" // No name contains this character.
	case ends[2] == "/":
		return `\` + ends[1] + "-."
	}
	return item
}
