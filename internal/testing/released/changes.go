package released

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// ChangesFile lists the expectations of the releases' own tests that differ on purpose. Its header
// describes the format.
const ChangesFile = "internal/testing/upgrade/changed_expectations.txt"

// A Change replaces an expectation in one of the release's tests.
type Change struct {
	Line     int      // in ChangesFile
	File     string   // relative to the repository
	Old, New []string // lines, including their context
}

// A Suite is a section of ChangesFile: a release whose own tests run against the working tree.
type Suite struct {
	Version, Commit string
	Changes         []Change
}

var (
	suiteHeader  = regexp.MustCompile(`^\[(\S+)\]$`)
	changeHeader = regexp.MustCompile(`^(?:reworded|corrected) ([^\s:]+)(?:::\w+)?: \S`)
)

// Suites reads ChangesFile. Its sections must name the most recent releases, oldest first.
func Suites() ([]Suite, error) {
	releases, err := readReleases()
	if err != nil {
		return nil, err
	}
	text, err := readFile(ChangesFile)
	if err != nil {
		return nil, err
	}
	suites, err := ParseSuites(text)
	if err != nil {
		return nil, err
	}
	if len(suites) == 0 || len(suites) > len(releases) {
		return nil, fmt.Errorf("%s has %d sections for %d releases", ChangesFile, len(suites), len(releases))
	}
	for i, r := range releases[len(releases)-len(suites):] {
		if suites[i].Version != r.version {
			return nil, fmt.Errorf("%s has the section [%s] in place of [%s]", ChangesFile, suites[i].Version, r.version)
		}
		suites[i].Commit = r.commit
	}
	return suites, nil
}

// ParseSuites parses the content of ChangesFile. It leaves the commits empty.
func ParseSuites(text string) ([]Suite, error) {
	var suites []Suite
	var change *Change // the entry that is being read
	for i, line := range strings.Split(text, "\n") {
		section, header := suiteHeader.FindStringSubmatch(line), changeHeader.FindStringSubmatch(line)
		switch {
		case line == "" || line[0] == '#':
		case section != nil:
			suites, change = append(suites, Suite{Version: section[1]}), nil
		case header != nil && len(suites) > 0:
			s := &suites[len(suites)-1]
			s.Changes = append(s.Changes, Change{Line: i + 1, File: header[1]})
			change = &s.Changes[len(s.Changes)-1]
		case change != nil && strings.Contains("-+ ", line[:1]):
			if line[0] != '+' {
				change.Old = append(change.Old, line[1:])
			}
			if line[0] != '-' {
				change.New = append(change.New, line[1:])
			}
		default:
			return nil, fmt.Errorf(`%s:%d: want "[VERSION]", then "reworded FILE: REASON" or "corrected FILE: REASON", then a patch`, ChangesFile, i+1)
		}
	}
	for _, s := range suites {
		for _, c := range s.Changes {
			if len(c.Old) == 0 || len(c.New) == 0 || slices.Equal(c.Old, c.New) {
				return nil, fmt.Errorf("%s: the entry needs both the old and the new expectation", c)
			}
		}
	}
	return suites, nil
}

// Inherit returns a file's text with those changes of later releases whose old lines occur once in it.
func Inherit(file, text string, later []Suite) string {
	for _, s := range later {
		for _, c := range s.Changes {
			if c.File == file {
				text, _ = Apply(text, []Change{c}) // A change that does not match leaves the text as it is.
			}
		}
	}
	return text
}

// String returns the entry's position.
func (c Change) String() string { return fmt.Sprintf("%s:%d", ChangesFile, c.Line) }

// Apply returns the text with the changes. The old lines of each change must occur exactly once.
func Apply(text string, changes []Change) (string, error) {
	lines := strings.Split(text, "\n")
	var errs []error
	for _, c := range changes {
		var found []int
		for i := 0; i+len(c.Old) <= len(lines); i++ {
			if slices.Equal(lines[i:i+len(c.Old)], c.Old) {
				found = append(found, i)
			}
		}
		if len(found) != 1 {
			errs = append(errs, fmt.Errorf("%s: the old lines occur %d times in %s, want once", c, len(found), c.File))
			continue
		}
		lines = slices.Replace(lines, found[0], found[0]+len(c.Old), c.New...)
	}
	return strings.Join(lines, "\n"), errors.Join(errs...)
}
