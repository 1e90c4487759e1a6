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

// checkShellIsUsed refuses a typed --shell if neither the task nor a hook is a command line.
func checkShellIsUsed(c *cli.Context, spec task.Spec) error {
	isUnused := c.String("shell") != "" && spec.Interpreter == "" && spec.OnSuccess == nil && spec.OnFailure == nil
	isFlag := func(arg string) bool { return arg == "--shell" || strings.HasPrefix(arg, "--shell=") }
	// The shell may be a default from the environment or from a workflow file, which has no arguments.
	if isUnused && c.Args().Present() && slices.ContainsFunc(cmdline.Argv(c)[:max(0, len(cmdline.Argv(c))-c.NArg())], isFlag) {
		return cmdline.Usagef(c, "--shell applies only to a command line in one quoted string: quote the whole line, or omit the flag")
	}
	return nil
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
	env := selectEnv(os.Environ(), givenVariables(spec), wanted)
	spec.PathPrefix = env["PATH"]
	delete(env, "PATH")
	if maps.Copy(env, spec.Env); len(env) > 0 {
		spec.Env = env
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

var printedNotes sync.Map

// noteOnce prints a notice unless one with the same format was printed before, as for another task of a workflow.
func noteOnce(format string, args ...any) {
	if _, printed := printedNotes.LoadOrStore(format, true); !printed {
		console.Notef(format, args...)
	}
}
