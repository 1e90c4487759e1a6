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
	"strings"
	"unicode/utf8"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/lazyregexp"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/jobscript"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// A sentScript is the file of "mw submit --script". Its lines become flags, and its text the stdin of
// a command: with these the command line is run again.
type sentScript struct {
	jobscript.Script
	job    *jobscript.Job // nil without #SBATCH lines
	caller jobscript.Caller
	flags  []jobscript.Flag // from its lines
}

type scriptKey struct{}

// scriptOf returns the script with which the command line is run again, nil if it is not.
func scriptOf(c *cli.Context) *sentScript {
	s, _ := c.Context.Value(scriptKey{}).(*sentScript)
	return s
}

// submitScript runs the command line again, with what the script says in place of its name.
func submitScript(c *cli.Context) error {
	file := c.String("script")
	if c.Bool("stdin") {
		return cmdline.Usagef(c, "--script takes the place of --stdin: let the script read a file")
	}
	text, err := readScript(c, file)
	if err != nil {
		return err
	}
	s := &sentScript{}
	if s.caller, err = whoCalls(); err != nil {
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
	} else {
		cmdline.WarnMisplacedFlag(c, append([]string{filepath.Base(file)}, args...))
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
			Err:  fmt.Errorf("%s is longer than the %d KiB that a task can have", file, task.MaxStdin>>10),
			Code: cmdline.ExitUsage,
			Hint: "leave it where it is, if the workers have it, too: mw submit --here -- ./" + filepath.Base(file),
		}
	}
	return text, nil
}

func whoCalls() (caller jobscript.Caller, err error) {
	if caller.Dir, err = os.Getwd(); err != nil {
		return caller, fmt.Errorf("--script: %w", err)
	}
	caller.Host, _ = os.Hostname()
	if u, err := user.Current(); err == nil {
		caller.User = u.Username
	}
	return caller, nil
}

// locate says where a flag stands that was refused, if it was the script that gave it.
func (s *sentScript) locate(file string, err error) error {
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

// complete puts into the spec what no flag says.
func (s *sentScript) complete(c *cli.Context, spec *task.Spec, e submit.Elements) error {
	if s == nil {
		return nil
	}
	spec.Stdin = s.Text
	spec.Name = cmp.Or(spec.Name, s.Name)
	spec.Dir = cmp.Or(spec.Dir, s.caller.Dir)
	for _, doubt := range s.Doubts {
		console.Notef("%s %s", s.Name, doubt)
	}
	if s.job != nil {
		s.completeJob(c, spec, e)
	}
	if err := spec.Validate(); err != nil {
		return cmdline.Usagef(c, "%v", err)
	}
	return nil
}

// completeJob gives the script the environment that sbatch would, and says what else is different.
func (s *sentScript) completeJob(c *cli.Context, spec *task.Spec, e submit.Elements) {
	elements := 0
	for _, r := range e.Chosen {
		elements += r.Len()
	}
	if spec.Array != nil {
		elements = cmp.Or(elements, spec.Array.Count)
	}
	env := s.job.Variables(*spec, elements, s.caller)
	if s.job.All || s.job.Unsaid {
		s.addShellEnv(env, os.Environ(), spec.Env)
	}
	maps.Copy(env, spec.Env)
	spec.Env = env
	if len(s.job.Ignored) > 0 {
		console.Notef("%s: ignored, as nothing here stands for them: %s", s.Name, console.Abbreviate(strings.Join(s.job.Ignored, ", "), 400))
	}
	if s.job.Output != "" && !c.Bool("detach") {
		console.Notef("the output goes into %s, on the machine that runs the script", console.Abbreviate(s.job.Output, 200))
	}
}

// awaitNamesakes has a singleton come after the tasks of its name that have not ended.
func (s *sentScript) awaitNamesakes(ctx context.Context, client ops.Queue, spec *task.Spec) error {
	if s == nil || s.job == nil || !s.job.Singleton {
		return nil
	}
	for t, err := range client.All(ctx, submit.Query{Name: spec.Name, NoControl: true, Brief: true}) {
		if err != nil {
			return err
		}
		if t.Ended.IsZero() {
			spec.After = append(spec.After, task.After{Task: t.ID, If: task.IfAny})
		}
	}
	return nil
}

// readFlags makes flags of the lines with #MW and of the job, but for those that have to give way: to
// the command line, and those of the job to the #MW lines.
func (s *sentScript) readFlags(c *cli.Context) error {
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
			taken[settles(name, value)] = true
		}
		delete(taken, "")
	}
	add := func(flags []jobscript.Flag) {
		var added []string
		for _, f := range flags {
			if f.Name == "name" && cmdline.FlagByName(c.Command.Flags, "name") == nil {
				continue // the tasks of a schedule have its name
			}
			what := f.Name
			if cmdline.IsListFlag(cmdline.FlagByName(c.Command.Flags, f.Name)) {
				what = settles(f.Name, f.Value)
			}
			if taken[what] || slices.ContainsFunc(fieldUnless[f.Name], func(name string) bool { return taken[name] }) {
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
		add(exported(s.job.Export))
		add(s.job.Flags)
	}
	return nil
}

// settles names what a value of a repeatable flag decides: K of K=V. Others only add something.
func settles(name, value string) string {
	if !slices.Contains([]string{"env", "need", "on"}, name) {
		return ""
	}
	k, _, _ := strings.Cut(value, "=")
	return name + " " + k
}

// lineFlags reads flags of "mw submit" as they are typed.
func lineFlags(c *cli.Context, lines []jobscript.Line) (flags []jobscript.Flag, err error) {
	for _, line := range lines {
		for words := line.Words; len(words) > 0; {
			var some []jobscript.Flag
			if some, words, err = nextFlags(c, words); err != nil {
				return nil, fmt.Errorf("line %d: %w", line.Number, err)
			}
			for _, f := range some {
				f.Line = line.Number
				flags = append(flags, f)
			}
		}
	}
	return flags, nil
}

// nextFlags reads the flags in the first of words, of which -dn1 has two, and the value that follows.
func nextFlags(c *cli.Context, words []string) (flags []jobscript.Flag, rest []string, err error) {
	known := c.Command.Flags
	word, rest := words[0], words[1:]
	if len(word) < 2 || word[0] != '-' || word == "--" {
		return nil, nil, fmt.Errorf("%q is no flag of \"mw submit\"", word)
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
			return nil, nil, fmt.Errorf("--%s has no place in a script", name)
		}
		flags = append(flags, jobscript.Flag{Name: name, Value: value})
	}
	return flags, rest, nil
}

// longName names a flag, also one that is there as the short name of a list.
func longName(flags []cli.Flag, f cli.Flag) string {
	name := f.Names()[0]
	for _, other := range flags {
		if list, ok := other.(cmdline.ListFlag); ok && list.Short == name {
			return list.Names()[0]
		}
	}
	return name
}

// exported makes flags of variables that sbatch would pass on. Those that are not set here it leaves out.
func exported(names []string) (flags []jobscript.Flag) {
	for _, pair := range names {
		if _, ok := os.LookupEnv(pair); ok || strings.Contains(pair, "=") {
			flags = append(flags, jobscript.Flag{Name: "env", Value: pair})
		}
	}
	return flags
}

// addShellEnv adds variables of this shell to env, and says which ones a script may miss.
func (s *sentScript) addShellEnv(env map[string]string, environ []string, given map[string]string) {
	shell := s.sortShellEnv(environ, given)
	maps.Copy(env, shell.sent)
	if names := shell.secret; len(names) > 0 {
		console.Notef("not sent, as everybody who reads the queue could see them: %s; --env %s sends it all the same", console.Abbreviate(strings.Join(names, ", "), 200), names[0])
	}
	if names := shell.left; len(names) > 0 {
		console.Notef("not sent, as %s does not name them: %s; --env %s sends one, #SBATCH --export=ALL all", s.Name, console.Abbreviate(strings.Join(names, ", "), 200), names[0])
	}
}

// A shellEnv says what becomes of the variables of a shell. Those of the login are nowhere in it.
type shellEnv struct {
	sent         map[string]string
	secret, left []string // names of those that stay here, sorted
}

// sortShellEnv decides which variables go with the task. sbatch sends all, but here everybody who reads the
// queue can see them: so what looks like a secret stays here, and unless the script says --export=ALL, so
// does what it hardly needs. What was given with --env is not asked for.
func (s *sentScript) sortShellEnv(environ []string, given map[string]string) shellEnv {
	named := make(map[string]bool)
	if !s.job.All {
		for _, word := range aName().FindAll(s.Text, -1) {
			named[string(word)] = true
		}
	}
	shell := shellEnv{sent: make(map[string]string)}
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		_, known := given[name]
		switch {
		case known || name == "" || ofSession().MatchString(name) || !utf8.ValidString(pair):
		case looksSecret().MatchString(name), hasPassword().MatchString(value):
			shell.secret = append(shell.secret, name)
		case s.job.All, named[name], ofPrograms().MatchString(name):
			shell.sent[name] = value
		default:
			shell.left = append(shell.left, name)
		}
	}
	slices.Sort(shell.secret)
	slices.Sort(shell.left)
	return shell
}

// aName finds what can be the name of a variable in a script, in whatever language.
var aName = lazyregexp.New(`[A-Za-z_][A-Za-z0-9_]*`)

// ofPrograms are variables by which programs and libraries are found and run: of modules, conda and
// virtual environments, compilers, threads and MPI.
var ofPrograms = lazyregexp.New(`^(\w*PATH|\w+_(HOME|ROOT|DIR|PREFIX)|LANG|LANGUAGE|LC_\w+|TZ|CC|CXX|FC|F77|` +
	`VIRTUAL_ENV|_?(CONDA|MAMBA|CE)_\w+|PYTHON\w+|R_LIBS\w*|PERL5LIB|JULIA_\w+|` +
	`BASH_ENV|BASH_FUNC_.*|MODULE\w*|LOADEDMODULES|_LMFILES_\w*|(__)?LMOD_\w+|_ModuleTable\w*|EB(ROOT|VERSION|DEVEL)\w+|SPACK_\w+|` +
	`(OMP|GOMP|KMP|MKL|OPENBLAS|BLIS|NUMEXPR|OMPI|I_MPI|MPICH|UCX|FI|NCCL|CUDA|ROCR|HIP)_\w+)$`)

// ofSession are variables that say who is logged in, where and how, or what mw itself says.
var ofSession = lazyregexp.New(`^(PWD|OLDPWD|SHLVL|_|HOME|USER|LOGNAME|SHELL|MAIL|HOSTNAME|TMPDIR|TERM.*|COLORTERM|COLUMNS|LINES|DISPLAY|WINDOWID|XAUTHORITY|` +
	`WAYLAND_DISPLAY|LS_COLORS|LESS(OPEN|CLOSE)|EDITOR|VISUAL|PAGER|PS\d|PROMPT.*|HIST.*|TMUX.*|STY|(SSH|XDG|DBUS|GPG|MW|SLURM)_.*)$`)

// looksSecret are names of variables whose values are not for everybody.
var looksSecret = lazyregexp.New(`(?i)TOKEN|SECRET|PASSW|PASSPHRASE|CREDENTIAL|API_?KEY|ACCESS_?KEY|PRIVATE|COOKIE|(^|_)(PASS|KEY|PAT|AUTH|PW|PWD)$`)

// hasPassword finds addresses such as postgres://ada:pw@db/x.
var hasPassword = lazyregexp.New(`://[^/@\s]*:[^/@\s]+@`)
