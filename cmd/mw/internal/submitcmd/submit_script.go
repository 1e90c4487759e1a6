package submitcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/jobscript"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// A batchScript is the file passed to "mw submit --script". Its directives become flags, and its
// text becomes the task's stdin. The command line is then run again with those flags added.
type batchScript struct {
	jobscript.Script
	job    *jobscript.Job // nil without #SBATCH lines
	caller jobscript.Caller
	flags  []jobscript.Flag // flags from the #MW and #SBATCH directives
}

type scriptKey struct{}

// scriptOf returns the script that submitScript read, if the current command is submitScript's
// rerun of the command line. Otherwise it returns nil.
func scriptOf(c *cli.Context) *batchScript {
	s, _ := c.Context.Value(scriptKey{}).(*batchScript)
	return s
}

// submitScript reads the --script file and reruns the command line with the script's flags and
// command added.
func submitScript(c *cli.Context) error {
	file := c.String("script")
	if c.Bool("stdin") {
		return cmdline.Usagef(c, "--stdin cannot be used with --script; have the script read its input from a file")
	}
	text, err := readScript(c, file)
	if err != nil {
		return err
	}
	s := &batchScript{}
	if s.caller, err = currentCaller(); err != nil {
		return err
	}
	if s.Script, err = jobscript.Read(file, text); err == nil {
		s.job, err = s.Slurm(s.caller)
	}
	if err == nil {
		err = s.readFlags(c)
	}
	if err != nil {
		return cmdline.Usagef(c, "%s %v", file, err)
	}
	args := c.Args().Slice()
	line := cmdline.Argv(c)
	if line = line[:len(line)-len(args)]; cmdline.AfterDoubleDash(cmdline.Argv(c), args) {
		line = line[:len(line)-1]
	}
	line = slices.Clone(line)
	for _, f := range s.flags {
		line = append(line, "--"+f.Name+"="+f.Value)
	}
	line = append(append(line, "--"), s.Argv(s.job, args...)...)
	err = cmdline.Rerun(context.WithValue(c.Context, scriptKey{}, s), c, line)
	return s.locate(file, err)
}

// readScript reads the file, or stdin for "-".
func readScript(c *cli.Context, file string) ([]byte, error) {
	if file == fromStdin {
		return readStdin(c.Context)
	}
	f, err := os.Open(file)
	if err != nil {
		return nil, cmdline.Usagef(c, "--script: %v", err)
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, task.MaxStdin+1))
	if err != nil {
		return nil, cmdline.Usagef(c, "--script: %v", err)
	}
	if len(text) > task.MaxStdin {
		return nil, &cmdline.Failure{
			Err:  fmt.Errorf("%s exceeds the limit of %d KiB per task", file, task.MaxStdin>>10),
			Code: cmdline.ExitUsage,
			Hint: "if the workers can read the file, run it in place: mw submit --here -- ./" + filepath.Base(file),
		}
	}
	return text, nil
}

func currentCaller() (caller jobscript.Caller, err error) {
	if caller.Dir, err = os.Getwd(); err != nil {
		return caller, fmt.Errorf("--script: %w", err)
	}
	caller.Host, _ = os.Hostname()
	if u, err := user.Current(); err == nil {
		caller.User = u.Username
	}
	return caller, nil
}

// locate takes a usage error. If the error is about a flag that came from the script, locate adds
// the file name and line number.
func (s *batchScript) locate(file string, err error) error {
	f, ok := errors.AsType[*cmdline.Failure](err)
	if !ok || f.Err == nil || f.Code != cmdline.ExitUsage {
		return err
	}
	for _, flag := range s.flags {
		if rest, ok := strings.CutPrefix(f.Error(), "--"+flag.Name); ok && flag.Line > 0 && strings.IndexAny(rest, ": ") == 0 {
			return &cmdline.Failure{Err: fmt.Errorf("%s line %d: %w", file, flag.Line, f.Err), Code: f.Code, Hint: f.Hint}
		}
	}
	return err
}

// complete fills in the parts of spec that come from the script rather than from flags: stdin, the
// default name and working directory, and the Slurm environment. It does nothing if s is nil.
func (s *batchScript) complete(c *cli.Context, spec *task.Spec, e submit.Elements) error {
	if s == nil {
		return nil
	}
	spec.Stdin = s.Text
	spec.Name = cmp.Or(spec.Name, s.Name)
	if !usesScratch(c) {
		spec.Dir = cmp.Or(spec.Dir, s.caller.Dir)
	}
	dependencies, _ := parseDependencies(c) // resolveDependencies reports any error
	if err := s.CheckDirectives(spec.Array != nil, len(dependencies) > 0); err != nil {
		return cmdline.Usagef(c, "%s %v", s.Name, err)
	}
	for _, warning := range s.Doubts {
		console.Notef("%s %s", s.Name, warning)
	}
	if s.job != nil {
		s.completeJob(c, spec, e)
	}
	if names := s.UnsetVariables(s.job, *spec); len(names) > 0 {
		console.Notef("%s uses scheduler variables that will not be set: %s", s.Name, console.Abbreviate(strings.Join(names, ", "), 400))
	}
	return cmdline.AsUsage(c, spec.Validate())
}

// completeJob sets the environment variables that sbatch would set, and prints notices about
// differences from Slurm.
func (s *batchScript) completeJob(c *cli.Context, spec *task.Spec, e submit.Elements) {
	elements := ops.Count(e.Chosen)
	if spec.Array != nil {
		elements = cmp.Or(elements, spec.Array.Count)
	}
	spec.Nodes = cmp.Or(spec.Nodes, 1) // puts srun in the PATH
	env := s.job.Variables(*spec, elements, s.caller)
	if s.job.All || s.job.Unsaid {
		maps.Copy(env, s.selectShellEnv(os.Environ(), givenVariables(spec)))
	}
	maps.Copy(env, spec.Env)
	spec.Env = env
	if len(s.job.Ignored) > 0 {
		console.Notef("%s: ignored unsupported #SBATCH options: %s", s.Name, console.Abbreviate(strings.Join(s.job.Ignored, ", "), 400))
	}
	if s.job.Output != "" && !c.Bool("detach") {
		console.Notef("the output is written to %s on the worker that runs the script", console.Abbreviate(s.job.Output, 200))
	}
}

// addSingletonDependencies implements Slurm's --dependency=singleton: the task depends on all
// unfinished tasks with the same name.
func (s *batchScript) addSingletonDependencies(ctx context.Context, client ops.Queue, spec *task.Spec) error {
	if s == nil || s.job == nil || !s.job.Singleton {
		return nil
	}
	after, err := ops.SingletonDependencies(ctx, client, spec.Name, connect.Token(ctx).Owner)
	spec.Singleton, spec.After = true, append(spec.After, after...)
	return err
}

// readFlags converts the script's directives to flags, omitting those that are overridden. The
// command line overrides #MW directives, which override #SBATCH directives.
func (s *batchScript) readFlags(c *cli.Context) error {
	own, err := lineFlags(c, s.Lines)
	if err != nil {
		return err
	}
	taken := make(map[string]bool)
	for _, f := range c.Command.Flags {
		name := f.Names()[0]
		if !cmdline.IsListFlag(f) {
			taken[name] = c.IsSet(name)
			continue
		}
		for _, value := range c.StringSlice(name) {
			taken[overrideKey(name, value)] = true
		}
		delete(taken, "")
	}
	add := func(flags []jobscript.Flag) {
		var added []string
		for _, f := range flags {
			if f.Name == "name" && cmdline.FlagByName(c.Command.Flags, "name") == nil {
				continue // A schedule's tasks are named after the schedule.
			}
			what := f.Name
			if cmdline.IsListFlag(cmdline.FlagByName(c.Command.Flags, f.Name)) {
				what = overrideKey(f.Name, f.Value)
			}
			if taken[what] || slices.ContainsFunc(overridingFlags(f.Name), func(name string) bool { return taken[name] }) {
				continue
			}
			s.flags = append(s.flags, f)
			added = append(added, what)
		}
		for _, what := range added {
			taken[what] = what != ""
		}
	}
	add(own)
	if s.job != nil {
		add(exportFlags(s.job.Export))
		add(s.job.Flags)
	}
	return nil
}

// overrideKey returns the name of the setting that one K=V value of a repeatable flag controls,
// such as "env K" for --env K=V. Values with the same result override each other. It returns "" for
// flags whose values only accumulate.
func overrideKey(name, value string) string {
	if !slices.Contains([]string{"env", "secret", "need", "on", "label"}, name) {
		return ""
	}
	k, _, _ := strings.Cut(value, "=")
	return name + " " + k
}

// lineFlags parses #MW directives, which use the flag syntax of "mw submit".
func lineFlags(c *cli.Context, lines []jobscript.Line) (flags []jobscript.Flag, err error) {
	for _, line := range lines {
		for words := line.Words; len(words) > 0; {
			var batch []jobscript.Flag
			if batch, words, err = nextFlags(c, words); err != nil {
				return nil, fmt.Errorf("line %d: %w", line.Number, err)
			}
			for _, f := range batch {
				f.Line = line.Number
				flags = append(flags, f)
			}
		}
	}
	return flags, nil
}

// nextFlags parses the flags in the first word, and consumes the second word too if it is a flag's
// value. One word can hold several short flags, as in -dn1.
func nextFlags(c *cli.Context, words []string) (flags []jobscript.Flag, rest []string, err error) {
	known := c.Command.Flags
	word, rest := words[0], words[1:]
	if len(word) < 2 || word[0] != '-' || word == "--" {
		return nil, nil, fmt.Errorf("%q is not a flag of \"mw submit\"", word)
	}
	spread, wants := cmdline.SplitShortFlags(known, word)
	if wants && len(rest) > 0 {
		spread, rest = append(spread, rest[0]), rest[1:]
	}
	for len(spread) > 0 {
		name, value, given := strings.Cut(strings.TrimLeft(spread[0], "-"), "=")
		spread = spread[1:]
		f := cmdline.FlagByName(known, name)
		switch {
		case f == nil:
			return nil, nil, cmdline.OnUsageError(c, errors.New("flag provided but not defined: -"+name), true)
		case given:
		case !cmdline.TakesValue(known, name):
			value = "true"
		case len(spread) == 0:
			return nil, nil, fmt.Errorf("%s needs a value", cmdline.FlagWithDashes(name))
		default:
			value, spread = spread[0], spread[1:]
		}
		if name = longName(known, f); slices.Contains([]string{"script", "stdin", "file", "handler", "schema", "help"}, name) {
			return nil, nil, fmt.Errorf("--%s cannot be set in a script", name)
		}
		flags = append(flags, jobscript.Flag{Name: name, Value: value})
	}
	return flags, rest, nil
}

// longName returns the long name of f. A list flag's short alias is registered as a separate flag,
// and for such an alias longName returns the list flag's name.
func longName(flags []cli.Flag, f cli.Flag) string {
	name := f.Names()[0]
	for _, other := range flags {
		if list, ok := other.(cmdline.ListFlag); ok && list.Short == name {
			return list.Names()[0]
		}
	}
	return name
}

// exportFlags converts the variables listed in sbatch's --export option to --env flags. Names that
// are not set in this environment are skipped.
func exportFlags(names []string) (flags []jobscript.Flag) {
	for _, pair := range names {
		if _, ok := os.LookupEnv(pair); ok || strings.Contains(pair, "=") {
			flags = append(flags, jobscript.Flag{Name: "env", Value: pair})
		}
	}
	return flags
}

// selectShellEnv returns the environment variables that are sent with the task. Slurm's sbatch sends
// all of them, but in mw anyone who can read the queue can see them. Variables that look secret are
// therefore withheld. Unless the script has --export=ALL, variables that the script is unlikely to
// need are withheld too. The "given" parameter holds the variables from --env, which are skipped.
func (s *batchScript) selectShellEnv(environ []string, given map[string]string) map[string]string {
	named := make(map[string]bool)
	for _, word := range shellsyntax.Identifiers(string(s.Text)) {
		named[word] = true
	}
	return selectEnv(environ, given, func(name string) bool { return s.job.All || named[name] || toolchainVars().MatchString(name) })
}

// selectEnv applies the rules that hold for every command. The wanted function selects among the
// variables that may be sent.
func selectEnv(environ []string, given map[string]string, wanted func(name string) bool) map[string]string {
	sent := make(map[string]string)
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		_, isGiven := given[name]
		if !isGiven && name != "" && utf8.ValidString(pair) && wanted(name) && !sessionVars().MatchString(name) && !isSecret(name, value) {
			sent[name] = value
		}
	}
	return sent
}

// toolchainVars matches environment variables that locate or configure programs and libraries:
// environment modules, conda, virtual environments, compilers, threading and MPI.
var toolchainVars = lazyregexp.New(`^(\w*PATH|\w+_(HOME|ROOT|DIR|PREFIX)|LANG|LANGUAGE|LC_\w+|TZ|CC|CXX|FC|F77|` +
	`VIRTUAL_ENV|_?(CONDA|MAMBA|CE)_\w+|PYTHON\w+|R_LIBS\w*|PERL5LIB|JULIA_\w+|` +
	`BASH_ENV|BASH_FUNC_.*|MODULE\w*|LOADEDMODULES|_LMFILES_\w*|(__)?LMOD_\w+|_ModuleTable\w*|EB(ROOT|VERSION|DEVEL)\w+|SPACK_\w+|` +
	`(OMP|GOMP|KMP|MKL|OPENBLAS|BLIS|NUMEXPR|OMPI|I_MPI|MPICH|UCX|FI|NCCL|CUDA|ROCR|HIP)_\w+)$`)

// sessionVars matches environment variables that describe the login session, or that mw sets
// itself.
var sessionVars = lazyregexp.New(`^(PWD|OLDPWD|SHLVL|_|HOME|USER|LOGNAME|SHELL|MAIL|HOSTNAME|TMPDIR|TERM.*|COLORTERM|COLUMNS|LINES|DISPLAY|WINDOWID|XAUTHORITY|` +
	`WAYLAND_DISPLAY|LS_COLORS|LESS(OPEN|CLOSE)|EDITOR|VISUAL|PAGER|PS\d|PROMPT.*|HIST.*|TMUX.*|STY|(SSH|XDG|DBUS|GPG|MW|SLURM)_.*)$`)

// isSecret reports whether an environment variable is likely to hold a secret. The tokens of language
// models, as in MAX_TOKENS=512 and TOKENIZERS_PARALLELISM, are not secrets.
func isSecret(name, value string) bool {
	name = strings.ReplaceAll(strings.ToUpper(name), "TOKENIZ", "")
	if _, err := strconv.ParseInt(value, 10, 32); err == nil {
		name = tokenCount().ReplaceAllString(name, "")
	}
	return looksSecret().MatchString(name) || hasPassword().MatchString(value)
}

// tokenCount matches the part of a variable's name that denotes a number of tokens.
var tokenCount = lazyregexp.New(`TOKENS|(MAX|MIN|NUM)_TOKEN|TOKEN_(BUDGET|COUNT|LEN|LIMIT)`)

// looksSecret matches the names of environment variables that are likely to hold secrets.
var looksSecret = lazyregexp.New(`(?i)TOKEN|SECRET|PASSW|PASSPHRASE|CREDENTIAL|API_?KEY|ACCESS_?KEY|PRIVATE|COOKIE|(^|_)(PASS|KEY|PAT|AUTH|PW|PWD)$`)

// hasPassword matches URLs that contain a password, such as postgres://ada:pw@db/x.
var hasPassword = lazyregexp.New(`://[^/@\s]*:[^/@\s]+@`)
