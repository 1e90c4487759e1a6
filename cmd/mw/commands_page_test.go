package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/urfave/cli/v2"
)

var update = flag.Bool("update", false, "write docs/commands.md anew")

// What docs/commands.md says of commands and flags is what the program has.
func TestCommandsPage(t *testing.T) {
	name := filepath.Join("..", "..", "docs", "commands.md")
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
		t.Errorf("%s is not what the program has: run this test with -update", name)
	}
}

func commandsReference() string {
	var b strings.Builder
	app := newApp()
	b.WriteString("\n## Global flags\n\n")
	flagTable(&b, append(cmdline.GlobalFlags(), versionFlag))
	for _, c := range everyCommand(app.Commands) {
		if c.Hidden {
			continue
		}
		title := c.HelpName
		if title == "" {
			title = "mw " + c.Name
		}
		usage := regexp.MustCompile(`\n +`).ReplaceAllString(c.UsageText, "\n")
		fmt.Fprintf(&b, "\n## %s\n\n%s.\n\n```\n%s\n```\n", title, strings.ToUpper(c.Usage[:1])+c.Usage[1:], usage)
		for _, group := range grouped(cmdline.OwnFlags(cmdline.VisibleFlags(c.Flags))) {
			b.WriteString("\n")
			if group.Name != "" {
				b.WriteString(group.Name + ":\n\n")
			}
			flagTable(&b, group.Flags)
		}
	}
	return b.String()
}

func flagTable(b *strings.Builder, flags []cli.Flag) {
	variable := regexp.MustCompile(` \[\$(\w+)\]`)
	b.WriteString("| flag | variable | |\n|---|---|---|\n")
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
