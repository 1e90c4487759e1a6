package main

import (
	"cmp"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/urfave/cli/v2"
)

// everydayFlags names the flags that --help describes for the commands that have too many flags for two screens.
// It lists their other flags by name. "mw help COMMAND" and the man pages describe all flags.
var everydayFlags = map[string]string{
	"mw submit":      "detach follow name env here input fetch retries timeout cpus mem gpus queue after key file",
	"mw each":        "jobs transfer input outputs fetch rows dry-run detach ordered retries timeout cpus mem gpus",
	"mw cron add":    "zone overlap missed file here env secret retries timeout on-failure",
	"mw cron import": "dry-run system prefix zone overlap queue on-failure",
}

// everydayGlobalFlags names the global flags that "mw --help" describes.
const everydayGlobalFlags = "servers url output"

// printHelpFlagPage prints the page for --help, which is a summary if the command has everyday flags.
func printHelpFlagPage(w io.Writer, page string, of any) {
	c, isCommand := of.(*cli.Command)
	if !isCommand || everydayFlags[c.HelpName] == "" {
		printHelp(w, page, of)
		return
	}
	_, _ = io.WriteString(w, helpSummary(c))
}

// helpSummary formats a command's examples, the first paragraph of its description, and its flags.
func helpSummary(c *cli.Command) string {
	description, examples, _ := strings.Cut(c.Description, "\n\nExamples:\n")
	if end := regexp.MustCompile(`\n\n\S`).FindStringIndex(description); end != nil { // an indented table belongs to its paragraph
		description = description[:end[0]]
	}
	flags := cmdline.OwnFlags(c.VisibleFlags())
	everyday := flagsNamed(everydayFlags[c.HelpName], flags)
	omitted := strings.Fields(everydayFlags[c.HelpName] + " help")
	others := slices.DeleteFunc(flags, func(f cli.Flag) bool { return slices.Contains(omitted, f.Names()[0]) })
	return strings.Join([]string{
		c.HelpName + " - " + c.Usage,
		"Usage:\n   " + c.UsageText,
		"Examples:\n" + examples,
		description,
		"Everyday flags:\n" + flagTableText(everyday, everyday, flagHelpWithoutVariable),
		"More flags:\n" + flagNamesByGroup(others),
		`"mw help ` + strings.TrimPrefix(c.HelpName, "mw ") + `" has the whole description, and describes every flag.` + "\n",
	}, "\n\n")
}

// flagsNamed returns the flags with the given space-separated names, in the order of the names.
func flagsNamed(names string, flags []cli.Flag) (found []cli.Flag) {
	for name := range strings.FieldsSeq(names) {
		found = append(found, flags[slices.IndexFunc(flags, func(f cli.Flag) bool { return f.Names()[0] == name })])
	}
	return found
}

// flagHelpWithoutVariable is like [cmdline.FlagHelp], but omits the flag's environment variable.
func flagHelpWithoutVariable(f cli.Flag) string {
	return regexp.MustCompile(` \[\$\w+\]`).ReplaceAllString(cmdline.FlagHelp(f), "")
}

// flagNamesByGroup formats one row for each category, with the names of its flags.
func flagNamesByGroup(flags []cli.Flag) string {
	const indent = "   "
	groups := grouped(flags)
	column := 0
	for _, group := range groups {
		column = max(column, len(indent+group.Name)+2)
	}
	var rows []string
	for _, group := range groups {
		var names []string
		for _, f := range group.Flags {
			names = append(names, "--"+f.Names()[0])
		}
		rows = append(rows, console.Wrap(indent+cmp.Or(group.Name, "General"), strings.Join(names, " "), column, pageWidth))
	}
	return strings.Join(rows, "\n")
}
