package abilities

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const tablePage = "../../../docs/reference/libraries.md"

// A table holds the manual's table of abilities.
type table struct {
	abilities []string
	columns   map[string]column // by library
}

// A column holds a library's filled cells, by ability.
type column map[string]string

var markdownLink = regexp.MustCompile(`\[(.*?)\]\(.*?\)`)

// readRows returns all lines of the table whose first column has the given heading.
func readRows(t *testing.T, heading string) (rows [][]string) {
	for paragraph := range strings.SplitSeq(string(must(os.ReadFile(tablePage))), "\n\n") {
		if strings.HasPrefix(paragraph, "| "+heading+" |") {
			for line := range strings.Lines(paragraph) {
				rows = append(rows, splitRow(line))
			}
		}
	}
	if len(rows) < 3 {
		t.Fatalf("%s has no table with the column %q", tablePage, heading)
	}
	return rows
}

func readTable(t *testing.T) table {
	rows := readRows(t, "Ability")
	libraries := rows[0][1:]
	parsed := table{columns: make(map[string]column)}
	for _, library := range libraries {
		parsed.columns[library] = make(column)
	}
	for _, row := range rows[2:] {
		ability, cells := row[0], row[1:]
		if len(cells) != len(libraries) {
			t.Fatalf("the row %q has %d cells for %d libraries", ability, len(cells), len(libraries))
		}
		parsed.abilities = append(parsed.abilities, ability)
		for i, cell := range cells {
			if cell != "" {
				parsed.columns[libraries[i]][ability] = cell
			}
		}
	}
	return parsed
}

// splitRow returns the texts of a row's cells, without link targets.
func splitRow(line string) []string {
	cells := strings.Split(markdownLink.ReplaceAllString(line, "$1"), "|")
	for i, cell := range cells {
		cells[i] = strings.TrimSpace(cell)
	}
	return cells[1 : len(cells)-1]
}

var lastWordOfCode = regexp.MustCompile("`[^`]*?(\\w+)`")

// checkNames detects a misspelled or renamed API: each name in a cell must occur in the source of the scenarios.
func checkNames(t *testing.T, cells column, glob string) {
	var source []byte
	for _, file := range must(filepath.Glob(glob)) {
		source = append(source, must(os.ReadFile(file))...)
	}
	for ability, cell := range cells {
		names := lastWordOfCode.FindAllStringSubmatch(cell, -1)
		if len(names) == 0 {
			t.Errorf("the cell for %q names no API", ability)
		}
		for _, name := range names {
			if !regexp.MustCompile(`\b` + name[1] + `\b`).Match(source) {
				t.Errorf("the cell for %q names %s, which is not in %s", ability, name[0], glob)
			}
		}
	}
}

func TestEveryEmptyCellHasAnAlternative(t *testing.T) {
	manual := readTable(t)
	var empty, covered []string
	for library, cells := range manual.columns {
		for _, ability := range manual.abilities {
			if cells[ability] == "" {
				empty = append(empty, ability+" in "+library)
			}
		}
	}
	for _, row := range readRows(t, "Missing ability")[2:] {
		for library := range strings.SplitSeq(row[1], ", ") {
			covered = append(covered, row[0]+" in "+library)
		}
	}
	checkPaired(t, "empty cell", empty, "alternative", covered)
}
