package host_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testbed"
)

// descriptiveSections lists the sections that need no scenario, as long as they have no step and no code block.
var descriptiveSections = []string{
	"Set up a production cluster", "Backup and disaster recovery", "Direct connections", "The task counter",
}

// descriptiveTables lists the first column headings of the tables whose rows are not steps.
var descriptiveTables = []string{"Goal"}

var (
	headingPattern = regexp.MustCompile(`^#+ (.*)`)
	itemPattern    = regexp.MustCompile(`^\d+\. `)
	codePattern    = regexp.MustCompile("`([^`]+)`")
	programPattern = regexp.MustCompile(`^(mw|systemctl|sudo) `)
)

// A manual holds the text of the pages, and records which parts of it the scenarios have followed.
type manual struct {
	mu       sync.Mutex // protects scripts, and the field isFollowed of all passages
	sections []*section
	scripts  []string // the scripts that the scenarios have run
}

// A section is the text between two headings.
type section struct {
	page, heading string
	passages      []*passage
}

// A passage is a code block, or a line outside of code blocks.
type passage struct {
	text       string
	isBlock    bool
	language   string // the language of a code block
	isStep     bool   // the line is an item of a numbered list, or a row of a table with instructions
	isFollowed bool
}

func readManual(t *testing.T) *manual {
	m := new(manual)
	for _, name := range []string{"cluster.md", "disaster-recovery.md"} {
		m.sections = append(m.sections, parsePage(name, readProcedures(t, name))...)
	}
	return m
}

// readProcedures returns a page without its last part, on the installation and the units, whose commands need the
// release files.
func readProcedures(t *testing.T, name string) string {
	text, err := os.ReadFile("../../../docs/operations/" + name)
	if err != nil {
		t.Fatal(err)
	}
	procedures, _, _ := strings.Cut(string(text), "\n## Install mw\n")
	return procedures
}

// parsePage splits a page that starts with a heading.
func parsePage(name, text string) (sections []*section) {
	var block *passage // the open code block
	table := ""        // the first column heading of the open table
	add := func(p *passage) {
		last := sections[len(sections)-1]
		last.passages = append(last.passages, p)
	}
	for line := range strings.Lines(text) {
		trimmed := strings.TrimSpace(line)
		language, isFence := strings.CutPrefix(trimmed, "```")
		isRow := strings.HasPrefix(trimmed, "|")
		if !isRow {
			table = ""
		}
		switch {
		case block != nil && isFence:
			block = nil
		case block != nil:
			block.text += line
		case isFence:
			block = &passage{isBlock: true, language: language}
			add(block)
		case headingPattern.MatchString(trimmed):
			sections = append(sections, &section{page: name, heading: headingPattern.FindStringSubmatch(trimmed)[1]})
		case isRow && table == "":
			table = strings.TrimSpace(strings.Split(trimmed, "|")[1])
		case isRow && strings.Trim(trimmed, "|-: ") == "":
		case isRow:
			add(&passage{text: trimmed, isStep: !slices.Contains(descriptiveTables, table)})
		default:
			add(&passage{text: trimmed, isStep: itemPattern.MatchString(trimmed)})
		}
	}
	return sections
}

// gaps describes the sections, code blocks and steps that no scenario has followed, and the commands that none has run.
func (m *manual) gaps() (gaps []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	scripts := strings.Join(m.scripts, "\n")
	for _, s := range m.sections {
		report := func(problem, text string) {
			gaps = append(gaps, fmt.Sprintf("%s, %q: no scenario %s: %s", s.page, s.heading, problem, strings.TrimSpace(text)))
		}
		isVisited := slices.ContainsFunc(s.passages, func(p *passage) bool { return p.isFollowed })
		if !isVisited && !slices.Contains(descriptiveSections, s.heading) {
			report("follows this section", "write a scenario, or add the section to descriptiveSections")
		}
		for _, p := range s.passages {
			if (p.isBlock || p.isStep) && !p.isFollowed {
				report("follows this step", p.text)
			}
			for _, command := range p.commandsMissingFrom(scripts) {
				report("runs this command", command)
			}
		}
	}
	return gaps
}

// commandsMissingFrom returns the passage's commands that are not in the scripts. A line of a shell block must
// occur exactly. For a command in a sentence, scripts may add arguments, and replace placeholders such as DIR.
func (p *passage) commandsMissingFrom(scripts string) (missing []string) {
	if p.isBlock {
		for line := range strings.Lines(p.text) {
			line = strings.TrimSuffix(strings.TrimSpace(line), " &")
			if p.language == "sh" && !strings.Contains(scripts, line) {
				missing = append(missing, line)
			}
		}
		return missing
	}
	for _, code := range p.code() {
		words := strings.Fields(regexp.QuoteMeta(code))
		for i, word := range words {
			if word[0] >= 'A' && word[0] <= 'Z' {
				words[i] = `\S+`
			}
		}
		pattern := strings.Join(words, `(?: [^\s;|]+)* `) + `(?:[\s;)]|$)`
		if programPattern.MatchString(code) && !regexp.MustCompile(pattern).MatchString(scripts) {
			missing = append(missing, code)
		}
	}
	return missing
}

// code returns the code spans of a line.
func (p *passage) code() (spans []string) {
	for _, match := range codePattern.FindAllStringSubmatch(p.text, -1) {
		spans = append(spans, match[1])
	}
	return spans
}

// open returns a scenario's bed with systemd, and its views of both pages.
func (m *manual) open(t *testing.T, cfg testbed.Config) (bed *testbed.Bed, cluster, recovery page) {
	cfg.Systemd = true
	bed = testbed.New(t, cfg)
	t.Cleanup(func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.scripts = append(m.scripts, bed.Scripts()...)
	})
	return bed, page{t, m, "cluster.md"}, page{t, m, "disaster-recovery.md"}
}

// A page is a scenario's view of one page. Its methods mark the text that they return as followed.
type page struct {
	t      *testing.T
	manual *manual
	name   string
}

// follow returns the matching passages of the first section with the heading.
func (p page) follow(heading string, matches func(*passage) bool) (found []*passage) {
	p.t.Helper()
	p.manual.mu.Lock()
	defer p.manual.mu.Unlock()
	i := slices.IndexFunc(p.manual.sections, func(s *section) bool { return s.page == p.name && s.heading == heading })
	if i < 0 {
		p.t.Fatalf("%s has no section %q", p.name, heading)
	}
	for _, candidate := range p.manual.sections[i].passages {
		if matches(candidate) {
			candidate.isFollowed = true
			found = append(found, candidate)
		}
	}
	return found
}

// commands returns the lines of a section's shell blocks. Their number must be as expected.
func (p page) commands(heading string, want int) (lines []string) {
	p.t.Helper()
	for _, block := range p.follow(heading, func(b *passage) bool { return b.language == "sh" }) {
		lines = append(lines, strings.Split(strings.TrimSpace(block.text), "\n")...)
	}
	if len(lines) != want {
		p.t.Fatalf("the section %q has %d commands, want %d", heading, len(lines), want)
	}
	return lines
}

// file returns a section's only code block in the language.
func (p page) file(heading, language string) string {
	p.t.Helper()
	blocks := p.follow(heading, func(b *passage) bool { return b.language == language })
	if len(blocks) != 1 {
		p.t.Fatalf("the section %q has %d %s blocks, want 1", heading, len(blocks), language)
	}
	return blocks[0].text
}

// step returns a section's only line that contains the phrase. The caller must then follow that line's instructions.
func (p page) step(heading, phrase string) step {
	p.t.Helper()
	lines := p.follow(heading, func(l *passage) bool { return !l.isBlock && strings.Contains(l.text, phrase) })
	if len(lines) != 1 {
		p.t.Fatalf("the section %q has %d lines with %q, want 1", heading, len(lines), phrase)
	}
	return step{p.t, lines[0]}
}

// A step is a line with instructions.
type step struct {
	t    *testing.T
	line *passage
}

// command returns the step's first code span with the prefix. The other arguments are pairs of a placeholder and its value.
func (s step) command(prefix string, replacements ...string) string {
	s.t.Helper()
	for _, code := range s.line.code() {
		if strings.HasPrefix(code, prefix) {
			return strings.NewReplacer(replacements...).Replace(code)
		}
	}
	s.t.Fatalf("this step lacks %q: %s", prefix, s.line.text)
	return ""
}

func TestNewProcedureIsAGap(t *testing.T) {
	const followed = "# Repair\n\n~~~sh\n# a comment\nmw ps\n~~~\n\n1. Run ~mw server backup --data DIR~.\n\n"
	for addition, want := range map[string]string{
		"": "",
		"The flag ~--paused~ is optional. ~mw ps~ lists tasks.": "",
		"| Goal | Flags |\n|---|---|\n| Speed | None |":         "",
		"## Direct connections\n\nIt is automatic.":             "",

		"## Move a host\n\nCarry it.":                          "follows this section",
		"## Repair\n\nRepeat it.":                              "follows this section",
		"## Direct connections\n\n1. Wait.":                    "follows this step: 1. Wait.",
		"2. Reboot.":                                           "follows this step: 2. Reboot.",
		"| Failure | Action |\n|---|---|\n| A fire | Leave. |": "follows this step: | A fire | Leave. |",
		"  ~~~ini\n  a=b\n  ~~~":                               "follows this step: a=b",
		"~~~sh\nmw ps --all\n~~~":                              "runs this command: mw ps --all",
		"Then run ~mw server backup --force~.":                 "runs this command: mw server backup --force",
		"Then run ~systemctl restart mw-agent~ on every host.": "runs this command: systemctl restart mw-agent",
	} {
		m := &manual{
			sections: parsePage("page.md", strings.ReplaceAll(followed+addition, "~", "`")),
			scripts:  []string{"# a comment\nmw ps", "mw server backup --data /srv/mw today; rm --force today"},
		}
		p := page{t, m, "page.md"}
		p.follow("Repair", func(b *passage) bool { return b.language == "sh" })
		p.step("Repair", "1. Run")
		gaps := m.gaps()
		if want == "" && len(gaps) > 0 || want != "" && (len(gaps) != 1 || !strings.Contains(gaps[0], want)) {
			t.Errorf("with %q, the gaps are %q, want %q", addition, gaps, want)
		}
	}
}
