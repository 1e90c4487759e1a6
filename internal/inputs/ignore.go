package inputs

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// ignoreFile lists the files that are not uploaded from a directory, in the syntax of .gitignore.
const ignoreFile = ".mwignore"

// An ignoreRule is one line of an ignore file.
type ignoreRule struct {
	dir     string   // the prefix of the paths below the ignore file; empty, or ending with a slash
	pattern []string // one glob per path element
	negated bool
	dirOnly bool
}

// ignoreRules holds the rules that apply to a directory. A later rule overrides an earlier rule.
type ignoreRules []ignoreRule

// withFile returns the rules plus those of the ignore file in the local directory dir. The name is
// the directory's path in the scratch directory.
func (rules ignoreRules) withFile(dir, name string) (ignoreRules, error) {
	data, err := os.ReadFile(filepath.Join(dir, ignoreFile))
	if errors.Is(err, fs.ErrNotExist) {
		return rules, nil
	}
	return slices.Concat(rules, parseIgnore(string(data), name)), err
}

func parseIgnore(text, dir string) (rules ignoreRules) {
	if dir += "/"; dir == "./" {
		dir = ""
	}
	for line := range strings.Lines(strings.TrimPrefix(text, "\uFEFF")) {
		line = strings.TrimRight(line, "\r\n")
		for strings.HasSuffix(line, " ") && !strings.HasSuffix(line, `\ `) {
			line = line[:len(line)-1]
		}
		if line == "" || line[0] == '#' {
			continue
		}
		r := ignoreRule{dir: dir}
		line, r.negated = strings.CutPrefix(line, "!")
		line, r.dirOnly = strings.CutSuffix(line, "/")
		if !strings.Contains(line, "/") {
			line = "**/" + line
		}
		if strings.HasSuffix(line, "/**") { // matches the directory's contents, but not the directory
			line += "/*"
		}
		r.pattern = strings.Split(strings.ReplaceAll(strings.TrimPrefix(line, "/"), "[!", "[^"), "/")
		rules = append(rules, r)
	}
	return rules
}

// excludes reports whether the entry with the given path in the scratch directory is ignored.
func (rules ignoreRules) excludes(name string, isDir bool) bool {
	for _, r := range slices.Backward(rules) {
		if rest, below := strings.CutPrefix(name, r.dir); below && (isDir || !r.dirOnly) && matchElements(r.pattern, strings.Split(rest, "/")) {
			return !r.negated
		}
	}
	return false
}

// matchElements matches a path against globs, of which ** matches any number of path elements.
func matchElements(globs, elements []string) bool {
	// After a mismatch, only the latest ** has to absorb one more element.
	star, absorbed, g := -1, 0, 0
	for e := 0; e < len(elements); {
		switch {
		case g < len(globs) && globs[g] == "**":
			star, absorbed, g = g, e, g+1
		case g < len(globs) && matchGlob(globs[g], elements[e]):
			g, e = g+1, e+1
		case star >= 0:
			absorbed++
			g, e = star+1, absorbed
		default:
			return false
		}
	}
	return g == len(globs)
}

func matchGlob(glob, element string) bool {
	matches, _ := path.Match(glob, element) // as in Git, a malformed pattern matches nothing
	return matches
}
