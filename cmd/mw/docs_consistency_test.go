package main

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/submitcmd"
	"github.com/mwqueue/mw/task"
)

// Every command line in the manual, the help and the samples must parse. Commands that can be run
// here are also run, by TestLongManual.
func TestDocumentedCommandLinesParse(t *testing.T) {
	if testing.Short() {
		t.Skip("slow under the race detector, and starts no goroutines")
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
		total += parseAll(t, name, code)
	}
	for _, c := range everyCommand(newApp().Commands) {
		_, examples, _ := strings.Cut(c.Description, "Example")
		total += parseAll(t, c.Name, examples)
	}
	if total < 80 {
		t.Errorf("only %d command lines found", total)
	}
}

// Every flag that a document mentions must exist.
func TestEveryDocumentedFlagExists(t *testing.T) {
	known := map[string]bool{"--": true, "--help": true}
	for _, f := range newApp().Flags {
		known["--"+f.Names()[0]] = true
	}
	for _, c := range everyCommand(newApp().Commands) {
		for _, f := range c.Flags {
			for _, name := range f.Names() {
				known["--"+name] = true
			}
		}
	}
	flag := regexp.MustCompile("[ `(]--[a-z-]*")
	foreign := regexp.MustCompile("(?m)^(#SBATCH|sudo|sha256sum|docker|\\$ kubectl|pip|flask|python manage.py|curl -s --retry| *make bench-python| *make bench-typescript) .*$|NODE_OPTIONS=.*|`esbuild .*|make test-python FLAGS='[^']*'|jq --unbuffered|npm ci --omit|Slurm's --[a-z-]+|systemctl [a-z]+ --now|bash --posix")
	pythonWorker, err := os.ReadFile("../../python/src/mwqueue/__main__.py")
	if err != nil {
		t.Fatal(err)
	}
	// In the tables that compare mw with other programs, the first column holds those programs'
	// flags.
	moving := regexp.MustCompile(`(?m)^\| .*? \| `)
	for _, name := range append(pages(t), filepath.Join("..", "..", "deploy", "compose.yaml")) {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		ours := foreign.ReplaceAllString(string(text), "")
		if filepath.Base(name) == "slurm.md" { // This page has the flags of Slurm's commands and of workflow tools.
			continue
		}
		if filepath.Base(name) == "from-cron-parallel-slurm.md" {
			ours = moving.ReplaceAllString(ours, " ")
		}
		for _, found := range flag.FindAllString(ours, -1) {
			isPythonFlag := strings.Contains(ours, "Python") && strings.Contains(string(pythonWorker), `"`+found[1:]+`"`)
			if !known[found[1:]] && !isPythonFlag {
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

// pages returns the paths of the manual's pages and of the other documents for users and contributors.
func pages(t *testing.T) []string {
	t.Helper()
	var found []string
	for _, name := range []string{"README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", "deploy/README.md"} {
		found = append(found, filepath.Join("..", "..", name))
	}
	err := filepath.WalkDir(filepath.Join("..", "..", "docs"), func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == ".md" {
			found = append(found, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// parseAll parses every mw command line in text and returns their number.
func parseAll(t *testing.T, where, text string) (n int) {
	t.Helper()
	call := regexp.MustCompile(`(?m)(?:^[ #]*|\$\(|[/;] ?|exec zk1 |args )mw ([a-z].*)$`)
	for _, found := range call.FindAllStringSubmatch(strings.ReplaceAll(text, "\\\n", ""), -1) {
		line := strings.NewReplacer("$ADMIN", "", "$id", "1", "$first", "1", "$second", "2", "…", "").Replace(found[1])
		for part := range strings.SplitSeq(line, " & bin/mw ") {
			n++
			if err := parseLine(shellWords(part)); err != nil {
				t.Errorf("%s: mw %s: %s", where, part, cmdline.ErrorText(err))
			}
		}
	}
	return n
}

// parseLine parses an mw command line without running the command.
func parseLine(words []string) error {
	argv := append([]string{"mw"}, words...)
	app := appFor(argv)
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

// shellWords splits the first command of a line into words, as a shell would. It stops at a shell
// operator or at two spaces, which start a remark in help texts.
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

// Every Go snippet in the manual is copied from an example, which is compiled and run.
func TestManualGoSnippetsAreExamples(t *testing.T) {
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
		if name == readmePath {
			continue // TestInteropReadme runs its program.
		}
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range block.FindAllStringSubmatch(string(text), -1) {
			if !strings.Contains(string(examples), found[1]) {
				t.Errorf("%s has Go code that is not in example_test.go:\n%s", name, found[1])
			}
		}
	}
}

// Every relative link in the manual points to an existing file and heading.
func TestManualLinksResolve(t *testing.T) {
	if testing.Short() {
		t.Skip("slow under the race detector, and starts no goroutines")
	}
	link := regexp.MustCompile(`\]\(([^)#:"]*)(?:#([^)]*))?\)`)
	heading := regexp.MustCompile(`(?m)^#+ (.*)$`)
	noAnchor := regexp.MustCompile(`[^\p{L}\p{N} _-]`)
	anchors := make(map[string][]string) // by file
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
				continue // a directory has no headings
			}
			target, err := os.ReadFile(to)
			if err != nil {
				t.Errorf("%s: %v", name, err)
				continue
			}
			if found[2] == "" {
				continue
			}
			if anchors[to] == nil {
				for _, h := range heading.FindAllStringSubmatch(string(target), -1) {
					anchors[to] = append(anchors[to], strings.ReplaceAll(noAnchor.ReplaceAllString(strings.ToLower(h[1]), ""), " ", "-"))
				}
			}
			if !slices.Contains(anchors[to], found[2]) {
				t.Errorf("%s: %s has no heading #%s", name, to, found[2])
			}
		}
	}
}

// Every message that the troubleshooting page quotes exists in the code.
func TestTroubleshootingQuotesRealMessages(t *testing.T) {
	page, err := os.ReadFile(filepath.Join("..", "..", "docs", "operations", "troubleshooting.md"))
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
	// Messages of the system and the shell.
	others := []string{"connection refused", "address already in use", "No such file or directory", "not found", "$NAME"}
	for _, row := range regexp.MustCompile("(?m)^\\| ([^|]*`[^|]*) \\|").FindAllStringSubmatch(string(page), -1) {
		for _, found := range regexp.MustCompile("`([^`]*)`").FindAllStringSubmatch(row[1], -1) {
			if text := strings.Trim(found[1], " …"); !slices.Contains(others, text) && !strings.Contains(said, text) {
				t.Errorf("docs/operations/troubleshooting.md: the code has no message %q", text)
			}
		}
	}
}

// The permission table in the manual matches roleActions.
func TestManualPermissionTable(t *testing.T) {
	page, err := os.ReadFile(filepath.Join("..", "..", "docs", "operations", "security.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, action := range roleActions {
		row := regexp.MustCompile(`(?m)^\|[^|]*\b` + regexp.QuoteMeta(action.what) + `\b[^|]*\|(.*)$`).FindSubmatch(page)
		want := strings.Repeat(" |", int(action.least)-1) + strings.Repeat(" yes |", int(task.RoleServer-action.least)+1)
		if row == nil || string(row[1]) != want {
			t.Errorf("docs/operations/security.md has %q for %q, want %q", row, action.what, want)
		}
	}
}

var update = flag.Bool("update", false, "regenerate the command reference")

// The command reference in the manual matches the program's commands and flags.
func TestCommandsPage(t *testing.T) {
	name := filepath.Join("..", "..", "docs", "reference", "cli.md")
	page, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	marker := "TestCommandsPage -update -->\n"
	head, _, found := strings.Cut(string(page), marker)
	if !found {
		t.Fatalf("%s has no line that ends with %s", name, marker)
	}
	want := head + marker + commandsReference()
	if *update {
		if err := os.WriteFile(name, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(page) != want {
		t.Errorf("%s is out of date: run this test with -update", name)
	}
}

func commandsReference() string {
	var b strings.Builder
	b.WriteString("\n## Global flags\n\n")
	flagTable(&b, append(cmdline.GlobalFlags(), versionFlag))
	describedBy := make(map[string]string) // the first command that describes each flag, by its help text
	for _, c := range everyCommand(newApp().Commands) {
		if c.Hidden {
			continue
		}
		title := cmp.Or(c.HelpName, "mw "+c.Name)
		usage := regexp.MustCompile(`\n +`).ReplaceAllString(c.UsageText, "\n")
		fmt.Fprintf(&b, "\n## %s\n\n%s.\n\n```\n%s\n```\n", title, strings.ToUpper(c.Usage[:1])+c.Usage[1:], usage)
		own, references := splitSharedFlags(cmdline.OwnFlags(c.VisibleFlags()), describedBy)
		for _, group := range grouped(own) {
			b.WriteString("\n")
			if group.Name != "" {
				b.WriteString(group.Name + ":\n\n")
			}
			flagTable(&b, group.Flags)
		}
		b.WriteString(references)
		for _, f := range own {
			row := flagHelpWithoutVariable(f)
			describedBy[row] = cmp.Or(describedBy[row], title)
		}
	}
	return b.String()
}

// splitSharedFlags returns the flags that a command's section must describe, and the paragraphs that refer to earlier
// sections for its other flags. If two commands share only a few flags, both sections describe them.
func splitSharedFlags(flags []cli.Flag, describedBy map[string]string) (own []cli.Flag, references string) {
	const minShared = 4
	shared := make(map[string][]string)
	for _, f := range flags {
		command := describedBy[flagHelpWithoutVariable(f)]
		shared[command] = append(shared[command], "`--"+f.Names()[0]+"`")
	}
	maps.DeleteFunc(shared, func(command string, names []string) bool { return command == "" || len(names) < minShared })
	for _, command := range slices.Sorted(maps.Keys(shared)) {
		references += fmt.Sprintf("\nFlags shared with [%s](#%s): %s.\n", command, strings.ReplaceAll(command, " ", "-"), strings.Join(shared[command], ", "))
	}
	return slices.DeleteFunc(flags, func(f cli.Flag) bool { return shared[describedBy[flagHelpWithoutVariable(f)]] != nil }), references
}

func flagTable(b *strings.Builder, flags []cli.Flag) {
	variable := regexp.MustCompile(` \[\$(\w+)\]`)
	b.WriteString("| Flag | Variable | Description |\n|---|---|---|\n")
	for _, f := range flags {
		name, usage, _ := strings.Cut(cmdline.FlagHelp(f), "\t")
		env := ""
		if found := variable.FindStringSubmatch(usage); found != nil {
			env = "`" + found[1] + "`"
		}
		usage = strings.ReplaceAll(variable.ReplaceAllString(usage, ""), "|", `\|`)
		fmt.Fprintf(b, "| `%s` | %s | %s |\n", name, env, usage)
	}
}
