package submitcmd

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// programOf returns the first program of the spec's command, or "" if the spec has no command.
func programOf(spec task.Spec) string {
	if len(spec.Argv) > 0 {
		return spec.Argv[0]
	}
	if calls := shellsyntax.Calls(spec.Shell); len(calls) > 0 {
		return calls[0][0]
	}
	return ""
}

// hintLocalProgram suggests --here if the program is a relative path to a local file, but the task
// runs in a scratch directory. It is for commands that exit before the task can fail.
func hintLocalProgram(spec task.Spec) {
	program := programOf(spec)
	if spec.Dir != "" || spec.Inputs != nil || filepath.IsAbs(program) || !strings.Contains(program, "/") {
		return
	}
	if info, err := os.Stat(program); err == nil && info.Mode().IsRegular() {
		console.Notef("hint: the command will run in an empty scratch directory, but %s is in the current directory; upload it with --input or add --here", console.Abbreviate(program, 60))
	}
}

// identifyDirectory makes workers warn if they do not share a working directory that was derived from
// the current directory. A path that the user typed refers to the worker's own file system.
func identifyDirectory(c *cli.Context, spec *task.Spec) {
	if spec.Dir != "" && spec.Handler == "" && !c.IsSet("dir") && !filepath.IsAbs(c.String("workdir")) {
		spec.DirID = filetree.DirID(spec.Dir)
	}
}

// warnEmptyFlags warns about an empty time or directory, which usually comes from an unset variable. It is no
// error, because a script may pass an empty value to get the default.
func warnEmptyFlags(c *cli.Context) {
	for _, name := range []string{"at", "dir", "workdir"} {
		if !isSchedule(c) && c.IsSet(name) && c.String(name) == "" && mentionsFlag(c, name) {
			noteOncePerFlag(name, "warning: --%s is empty, so it is ignored", name)
		}
	}
}

func mentionsFlag(c *cli.Context, name string) bool {
	return slices.ContainsFunc(cmdline.Argv(c), func(arg string) bool { return arg == "--"+name || arg == "--"+name+"=" })
}

// valuePlaceholder matches the placeholders for a whole value.
var valuePlaceholder = lazyregexp.New(`\{(\.|/|//|/\.)?\}`)

// warnUnreplacedPlaceholders warns about placeholders outside of an array's command.
func warnUnreplacedPlaceholders(c *cli.Context) {
	for _, flag := range []string{"on-success", "on-failure", "dir", "fetch"} {
		if found := valuePlaceholder().FindString(c.String(flag)); found != "" {
			noteOncePerFlag(flag, "warning: %s is not replaced in --%s, which applies to the whole array", found, flag)
		}
	}
	if found := valuePlaceholder().FindString(strings.Join(c.StringSlice("env"), " ")); found != "" {
		noteOnce("warning: %s is not replaced in --env; assign the variable in the command line, as in 'NAME={} PROGRAM'", found)
	}
}

// innerShell matches the start of a command that runs its next argument as shell code.
var innerShell = lazyregexp.New(`^(eval|trap|(\S*/)?(ba|da|k|z)?sh( -\w+)* -[a-z]*c)$`)

// warnValuesAsCode warns about a placeholder inside the code for a second shell, which mw cannot quote, if that
// shell would interpret a value. A placeholder that is the whole code is meant to run.
func warnValuesAsCode(spec task.Spec, valuesHaveSyntax func() bool) {
	for _, words := range append(shellsyntax.Calls(spec.Shell), spec.Argv) {
		for i, word := range words {
			found := valuePlaceholder().FindString(word)
			isInCode := found != "" && found != word && innerShell().MatchString(strings.Join(words[:i], " "))
			if isInCode && valuesHaveSyntax() {
				noteOnce(`warning: %s runs the value of %s as shell code; pass it as an argument, as in: sh -c 'wc "$1"' sh {}`, words[0], found)
			}
		}
	}
}

// isShellSyntax reports whether a shell may split or interpret a value.
func isShellSyntax(value string) bool { return strings.ContainsAny(value, " \t\n'\"`$\\;&|<>()*?[{~#") }

// isWorkflowFile reports whether name is a local YAML or JSON file that is not executable.
func isWorkflowFile(name string) bool {
	if !hasWorkflowExtension(name) {
		return false
	}
	info, err := os.Stat(name)
	return err == nil && info.Mode().IsRegular() && info.Mode()&0o111 == 0
}

func hasWorkflowExtension(name string) bool {
	return slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(name))
}
