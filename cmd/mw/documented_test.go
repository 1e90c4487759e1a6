package main

import (
	"errors"
	"go/build"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/submitcmd"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// What the manual, help and samples tell people to type is taken by the command line.
// TestManual runs what can be run.
func TestEveryDocumentedCommandLineIsTaken(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long under the race detector, and starts no goroutine; make test reads the command lines")
	}
	samples, err := filepath.Glob(filepath.Join("..", "..", "deploy", "[^R]*"))
	if err != nil {
		t.Fatal(err)
	}
	total := 0
	for _, name := range append(samples, pages(t)...) {
		if info, err := os.Stat(name); err == nil && info.IsDir() {
			continue
		}
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		code := string(text)
		if filepath.Ext(name) == ".md" {
			code = strings.Join(slices.Collect(maps.Values(sections(code))), "")
		}
		total += typeAll(t, name, code)
	}
	for _, c := range everyCommand(newApp().Commands) {
		_, examples, _ := strings.Cut(c.Description, "Example")
		total += typeAll(t, c.Name, examples)
	}
	if total < 80 {
		t.Errorf("only %d command lines found", total)
	}
}

// What is called a flag in a document is one.
func TestEveryDocumentedFlagExists(t *testing.T) {
	known := map[string]bool{"--": true, "--help": true}
	for _, f := range newApp().Flags {
		known["--"+f.Names()[0]] = true
	}
	for _, c := range everyCommand(newApp().Commands) {
		for _, f := range c.Flags {
			known["--"+f.Names()[0]] = true
		}
	}
	flag := regexp.MustCompile("[ `(]--[a-z-]*")
	foreign := regexp.MustCompile("(?m)^(#SBATCH|sudo|sha256sum|docker) .*$")
	moving := regexp.MustCompile(`(?m)^\| .*? \| `) // what other programs are told stands first there
	others := []string{"CHANGELOG.md", "deploy/compose.yaml"}
	for i := range others {
		others[i] = filepath.Join("..", "..", others[i])
	}
	for _, name := range append(others, pages(t)...) {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		ours := foreign.ReplaceAllString(string(text), "")
		if filepath.Base(name) == "moving.md" {
			ours = moving.ReplaceAllString(ours, " ")
		}
		for _, found := range flag.FindAllString(ours, -1) {
			if !known[found[1:]] {
				t.Errorf("%s: no command has a flag %s", name, found[1:])
			}
		}
	}
}

func everyCommand(commands []*cli.Command) (all []*cli.Command) {
	for _, c := range commands {
		all = append(append(all, c), everyCommand(c.Subcommands)...)
	}
	return all
}

// pages are README.md, the manual and what deploy says of itself.
func pages(t *testing.T) []string {
	t.Helper()
	root := filepath.Join("..", "..")
	found, err := filepath.Glob(filepath.Join(root, "docs", "*.md"))
	if err != nil || len(found) == 0 {
		t.Fatalf("%d pages below docs: %v", len(found), err)
	}
	return append(found, filepath.Join(root, "README.md"), filepath.Join(root, "deploy", "README.md"))
}

// typeAll types each line of text that calls mw, and counts them.
func typeAll(t *testing.T, where, text string) (n int) {
	t.Helper()
	call := regexp.MustCompile(`(?m)(?:^[ #]*|\$\(|[/;] ?|exec zk1 |args )mw ([a-z].*)$`)
	for _, found := range call.FindAllStringSubmatch(strings.ReplaceAll(text, "\\\n", ""), -1) {
		line := strings.NewReplacer("$ADMIN", "", "$id", "1", "…", "").Replace(found[1])
		for part := range strings.SplitSeq(line, " & bin/mw ") {
			n++
			if err := typeLine(shellWords(part)); err != nil {
				t.Errorf("%s: mw %s: %s", where, part, cmdline.ErrorText(err))
			}
		}
	}
	return n
}

// typeLine has the command line parse words, and does nothing.
func typeLine(words []string) error {
	argv := append([]string{"mw"}, words...)
	app := newApp()
	app.Writer = io.Discard
	for _, c := range everyCommand(app.Commands) {
		submits := c.Name == "submit"
		c.Action = func(c *cli.Context) error {
			if submits && !c.IsSet("script") && !c.IsSet("file") && !c.Bool("schema") {
				_, err := submitcmd.ParseSpec(c, argv)
				return err
			}
			if len(c.Command.Subcommands) > 0 {
				return cmdline.NoArguments(c)
			}
			return nil
		}
	}
	return app.Run(argv)
}

// shellWords takes the first command of a line apart, as a shell would: up to what
// ends it, or two spaces, behind which help has a remark.
func shellWords(line string) (words []string) {
	line, _, _ = strings.Cut(line, " 2>")
	word := regexp.MustCompile(`^ ?('[^']*'|"[^"]*"|[^ '"|&<>#;)]+)`)
	for {
		m := word.FindStringSubmatch(line)
		if m == nil {
			return words
		}
		words = append(words, strings.Trim(m[1], `'"`))
		line = line[len(m[0]):]
	}
}

// The Go of the manual is that of an example, which is compiled and run.
func TestGoOfTheManualIsAnExample(t *testing.T) {
	var examples []byte
	names, err := filepath.Glob(filepath.Join("..", "..", "example*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		examples = append(examples, text...)
	}
	block := regexp.MustCompile("(?s)```go\n(.*?)```")
	for _, name := range pages(t) {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range block.FindAllStringSubmatch(string(text), -1) {
			if !strings.Contains(string(examples), found[1]) {
				t.Errorf("%s has Go that is in no example_test.go:\n%s", name, found[1])
			}
		}
	}
}

// A link leads to a file that is there, and to a heading that is in it.
func TestLinksOfTheManualLeadSomewhere(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long under the race detector, and starts no goroutine")
	}
	link := regexp.MustCompile(`\]\(([^)#:"]*)(?:#([^)]*))?\)`)
	heading := regexp.MustCompile(`(?m)^#+ (.*)$`)
	noAnchor := regexp.MustCompile(`[^\p{L}\p{N} _-]`)
	for _, name := range pages(t) {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range link.FindAllStringSubmatch(string(text), -1) {
			to := name
			if found[1] != "" {
				to = filepath.Join(filepath.Dir(name), found[1])
			}
			if info, err := os.Stat(to); err == nil && info.IsDir() {
				continue // a folder has no headings
			}
			target, err := os.ReadFile(to)
			if err != nil {
				t.Errorf("%s: %v", name, err)
				continue
			}
			var anchors []string
			for _, h := range heading.FindAllStringSubmatch(string(target), -1) {
				anchors = append(anchors, strings.ReplaceAll(noAnchor.ReplaceAllString(strings.ToLower(h[1]), ""), " ", "-"))
			}
			if found[2] != "" && !slices.Contains(anchors, found[2]) {
				t.Errorf("%s: %s has no heading #%s", name, to, found[2])
			}
		}
	}
}

// docs/code.md names every package that is not part of a test.
func TestEveryPackageIsInTheManual(t *testing.T) {
	root := filepath.Join("..", "..")
	page, err := os.ReadFile(filepath.Join(root, "docs", "code.md"))
	if err != nil {
		t.Fatal(err)
	}
	err = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		folder, relErr := filepath.Rel(root, path)
		if err != nil || relErr != nil || !d.IsDir() || folder == "." {
			return errors.Join(err, relErr)
		}
		if name := d.Name(); strings.HasPrefix(name, ".") || slices.Contains([]string{"testdata", "examples", "bin", "compat"}, name) {
			return filepath.SkipDir
		}
		if p, err := build.ImportDir(path, 0); err == nil && !strings.HasSuffix(p.Name, "test") && !strings.Contains(string(page), "`"+filepath.ToSlash(folder)+"`") {
			t.Errorf("docs/code.md does not name the package %s", folder)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// What docs/trouble.md says that mw says is in the code.
func TestTroubleIsWhatMwSays(t *testing.T) {
	page, err := os.ReadFile(filepath.Join("..", "..", "docs", "trouble.md"))
	if err != nil {
		t.Fatal(err)
	}
	var code strings.Builder
	err = filepath.WalkDir(filepath.Join("..", ".."), func(path string, d fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		code.Write(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	said := regexp.MustCompile(`%[.0-9]*[a-z]`).ReplaceAllString(code.String(), "…")
	others := []string{"connection refused", "address already in use", "No such file or directory", "not found", "$NAME"} // the system's and the shell's
	for _, row := range regexp.MustCompile("(?m)^\\| ([^|]*`[^|]*) \\|").FindAllStringSubmatch(string(page), -1) {
		for _, found := range regexp.MustCompile("`([^`]*)`").FindAllStringSubmatch(row[1], -1) {
			if text := strings.Trim(found[1], " …"); !slices.Contains(others, text) && !strings.Contains(said, text) {
				t.Errorf("docs/trouble.md: nothing in the code says %q", text)
			}
		}
	}
}

// docs/access.md says of each action of TestRolesMayDoWhatTheTableSays which roles it is permitted to.
func TestRolesOfTheManual(t *testing.T) {
	page, err := os.ReadFile(filepath.Join("..", "..", "docs", "access.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, action := range roleActions {
		row := regexp.MustCompile(`(?m)^\|[^|]*\b` + regexp.QuoteMeta(action.what) + `\b[^|]*\|(.*)$`).FindSubmatch(page)
		want := strings.Repeat(" |", int(action.least)-1) + strings.Repeat(" yes |", int(task.RoleServer-action.least)+1)
		if row == nil || string(row[1]) != want {
			t.Errorf("docs/access.md has %q for %q, want %q", row, action.what, want)
		}
	}
}
