package inputs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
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
	if err := checkIgnoreFile(string(data)); err != nil {
		return fmt.Errorf("%s: %w", file, err)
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
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\r\n")
		trimmed := strings.TrimRight(line, " ")
		if backslashes := len(trimmed) - len(strings.TrimRight(trimmed, `\`)); backslashes%2 == 0 {
			patterns = fmt.Appendln(patterns, trimmed)
		} else if line != trimmed {
			patterns = fmt.Appendln(patterns, line)
		}
	}
	r.matcher.AddPatterns(patterns, dir)
}

// includeSubdirectories overrides the rules that exclude a direct subdirectory of dir.
func (r *ignoreRules) includeSubdirectories(dir string) { r.add("!/*/", dir) }

func (r *ignoreRules) excludes(name string, isDir bool) bool { return r.matcher.MatchPath(name, isDir) }

// patternToken matches an escaped character or a bracket expression.
var patternToken = regexp.MustCompile(`\\.|\[[!^]?\]?(?:\[:[a-z]+:\]|\\.|[^\]\\])*\]`)

// checkIgnoreFile rejects the rules that would silently exclude less than their author expects. The matcher
// splits a pattern at every slash, whereas Git also accepts a slash in brackets or after a backslash.
func checkIgnoreFile(text string) error {
	if strings.Contains(text, "\x00") {
		return errors.New("the file contains NUL bytes; save it as UTF-8")
	}
	for i, line := range strings.Split(strings.TrimPrefix(text, "\uFEFF"), "\n") {
		if strings.HasPrefix(line, "#") {
			continue
		}
		for _, token := range patternToken.FindAllString(line, -1) {
			if strings.Contains(token, "/") {
				return fmt.Errorf("line %d: %#q is not supported: write / without a backslash or brackets, and ? instead of [^/]", i+1, token)
			}
		}
	}
	return nil
}
