package submitcmd

import (
	"cmp"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

func isEach(c *cli.Context) bool     { return c.Command != nil && c.Command.Name == "each" }
func isSchedule(c *cli.Context) bool { return c.Command != nil && c.Command.Name == "add" }

// readEnv decodes the --env flags.
func readEnv(c *cli.Context) (env map[string]string, _ error) {
	for _, pair := range c.StringSlice("env") {
		if !utf8.ValidString(pair) {
			return nil, cmdline.Usagef(c, "--env %q is not valid UTF-8", pair)
		}
		name, value, ok := strings.Cut(pair, "=")
		name = strings.TrimSpace(name)
		if name == "" {
			return nil, cmdline.Usagef(c, "--env %q has no variable name", pair)
		}
		if !ok {
			if value, ok = os.LookupEnv(name); !ok && isOptionalVariable(c, name) {
				continue
			} else if !ok {
				return nil, cmdline.Usagef(c, "--env %s: this environment variable is not set", name)
			}
		}
		if env == nil {
			env = make(map[string]string)
		}
		env[name] = value
	}
	return env, nil
}

// readSecrets decodes the values of --secret, or of another flag with the same syntax.
func readSecrets(c *cli.Context, flag string) (map[string]string, error) {
	secrets := make(map[string]string)
	for _, text := range c.StringSlice(flag) {
		variable, name, renamed := strings.Cut(text, "=")
		if !renamed {
			name = variable
		}
		if err := cmp.Or(secret.CheckName(name), secret.CheckVariable(variable)); err != nil {
			return nil, cmdline.Usagef(c, `--secret: %v; write --secret NAME or --secret VAR=NAME, and store the value with "mw secret set NAME"`, err)
		}
		if renamed && name != variable && name == os.Getenv(variable) {
			return nil, cmdline.Usagef(c, `--secret %s=… needs the name of a secret, but got the value of $%[1]s; store the value with "mw secret set %[1]s"`, variable)
		}
		secrets[variable] = name
	}
	return secrets, nil
}

// givenVariables returns a map whose keys are the variables that flags have set. These variables
// must not be copied from this shell, where they may hold a secret's value.
func givenVariables(spec *task.Spec) map[string]string {
	given := make(map[string]string)
	maps.Copy(given, spec.Env)
	maps.Copy(given, spec.Secrets)
	return given
}

// warnUnusedShell warns if --shell was typed, but neither the task nor a hook is a command line.
func warnUnusedShell(c *cli.Context, spec task.Spec) {
	isUnused := c.String("shell") != "" && spec.Interpreter == "" && spec.OnSuccess == nil && spec.OnFailure == nil
	isFlag := func(arg string) bool { return arg == "--shell" || strings.HasPrefix(arg, "--shell=") }
	// The shell may be a default from the environment or from a workflow file, which has no arguments.
	if isUnused && c.Args().Present() && slices.ContainsFunc(cmdline.Argv(c), isFlag) {
		console.Notef("warning: --shell has no effect, because it applies only to a command line in one quoted string")
	}
}

// readExport copies environment variables to spec according to --export. By default, only "mw each"
// sends variables: PATH, exported bash functions, and the variables that the command mentions.
func readExport(c *cli.Context, spec *task.Spec) error {
	mode := strings.ToUpper(c.String("export"))
	if mode == "" && c.Bool("gnu") {
		mode = "ALL"
	}
	script := scriptOf(c)
	switch {
	case mode != "" && mode != "ALL" && mode != "NONE":
		return cmdline.Usagef(c, "--export: got %q, want ALL or NONE; use --env NAME to send one variable", c.String("export"))
	case script != nil && script.job != nil: // The script's #SBATCH rules apply.
		if mode != "" {
			script.job.All, script.job.Unsaid = mode == "ALL", false
		}
		return nil
	case mode == "NONE", mode == "" && (!isEach(c) || c.IsSet("handler")):
		return nil
	}
	text := spec.Shell + " " + strings.Join(spec.Argv, " ")
	if script != nil {
		text = string(script.Text)
	}
	var mentioned map[string]bool
	if mode != "ALL" {
		mentioned = mentionedVariables(text, os.Environ())
	}
	wanted := func(name string) bool {
		_, isFunction := shellsyntax.FunctionName(name)
		return mode == "ALL" || isFunction || name == "PATH" || mentioned[name]
	}
	env := classifyEnv(os.Environ(), givenVariables(spec), wanted)
	spec.PathPrefix = env.sent["PATH"]
	delete(env.sent, "PATH")
	if maps.Copy(env.sent, spec.Env); len(env.sent) > 0 {
		spec.Env = env.sent
	}
	if names := slices.DeleteFunc(env.secret, func(name string) bool { return mode != "ALL" && !mentioned[name] }); len(names) > 0 {
		noteOnce("environment variables not sent because they look secret and anyone who can read the queue would see them: %s; use --secret %s, or --env %[2]s to send one anyway", console.Abbreviate(strings.Join(names, ", "), 200), names[0])
	}
	return nil
}

// mentionedVariables returns the names of the variables that text may use, directly or through the
// exported bash functions in environ.
func mentionedVariables(text string, environ []string) map[string]bool {
	mentioned := make(map[string]bool)
	for texts := []string{text}; len(texts) > 0; texts = texts[1:] {
		for _, name := range shellsyntax.Identifiers(texts[0]) {
			mentioned[name] = true
		}
		for _, pair := range environ {
			variable, body, _ := strings.Cut(pair, "=")
			if name, ok := shellsyntax.FunctionName(variable); ok && !mentioned[variable] && shellsyntax.Mentions(texts[0], name) {
				mentioned[variable], texts = true, append(texts, body)
			}
		}
	}
	return mentioned
}

// warnUnsentVariables warns about variables that a command line or hook reads, and that are set in
// this shell but not in the task. No record lists the variables that workers pass to commands.
func warnUnsentVariables(c *cli.Context, spec task.Spec) {
	if c.IsSet("handler") {
		spec.Shell = ""
	}
	if names := unsentVariables(c, &spec); len(names) > 0 && !isEach(c) && c.String("export") == "" { // Otherwise, readExport names them.
		const format = "warning: $%s is set in this shell, but is not sent with the task; unless the workers have --pass-env %[1]s, add --env %[1]s%s"
		noteOnce(format, names[0], likewise(names))
	}
	if names := append(unsentVariables(c, spec.OnSuccess), unsentVariables(c, spec.OnFailure)...); len(names) > 0 {
		const format = "warning: $%s is set in this shell, but is not sent with hooks; unless the workers have --pass-env %[1]s, write its value into the hook%s"
		noteOnce(format, names[0], likewise(names))
	}
}

// unsentVariables returns the variables of this shell that a spec's command line reads, but does not receive.
func unsentVariables(c *cli.Context, s *task.Spec) []string {
	if s == nil || !strings.Contains(s.Shell, "$") {
		return nil
	}
	return slices.DeleteFunc(shellsyntax.Inputs(s.Shell), func(name string) bool {
		_, isSent := givenVariables(s)[name]
		isWorkers := sessionVars().MatchString(name) || slices.Contains([]string{"PATH", "LANG", "TRACEPARENT"}, name)
		return isSent || isWorkers || isParam(c, name) || os.Getenv(name) == ""
	})
}

// likewise returns a suffix that names the variables other than the first, or "" if there are none.
func likewise(names []string) string {
	others := slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(names))), func(name string) bool { return name == names[0] })
	if len(others) == 0 {
		return ""
	}
	return " (likewise $" + console.Abbreviate(strings.Join(others, ", $"), 200) + ")"
}

var printedNotes sync.Map

// noteOnce prints a notice unless one with the same format was printed before, as for another task of a workflow.
func noteOnce(format string, args ...any) { noteOncePerFlag("", format, args...) }

// noteOncePerFlag is like [noteOnce], but treats the notices about different flags as different.
func noteOncePerFlag(flag, format string, args ...any) {
	if _, printed := printedNotes.LoadOrStore([2]string{flag, format}, true); !printed {
		console.Notef(format, args...)
	}
}
