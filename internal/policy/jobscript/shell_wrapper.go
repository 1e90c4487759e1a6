package jobscript

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
)

// wrapperPrologue moves the script from stdin to descriptor 3 and sets $f to the script's path. On
// Linux it resolves the real file name, so that the interpreter's error messages show it.
const wrapperPrologue = `exec 3<&0 </dev/null
f=$(readlink -f /dev/fd/3); [ -r "$f" ] || f=/dev/fd/3
`

// Argv returns the command for a task that runs the script. The task's stdin must be s.Text. job is
// the result of [Script.Slurm], and may be nil.
func (s Script) Argv(job *Job, args ...string) []string {
	shell, run := "sh", s.Interpreter
	if job != nil && s.needsBash() {
		run = withBash(run)
	}
	if (Script{Interpreter: run}).Bash() {
		shell = "bash" // sh would drop exported bash functions, such as "module"
	}
	lines := workflow.ScriptMarker + wrapperPrologue
	if job != nil {
		lines += job.attemptVariables() + job.mailAtStart() + job.redirect()
		for _, notice := range job.Notices {
			lines += `printf '%s\n' ` + literal(notice) + " >&2\n"
		}
		if shell == "bash" && moduleCall().Match(s.Text) && !moduleTest().Match(s.Text) {
			lines += moduleFallback
		}
		if job.isSbatch && job.has("array") && strings.Contains(strings.Join(args, ""), "{") {
			lines, args = lines+literalArguments(args), nil
		}
	}
	lines += "exec"
	for _, word := range run {
		lines += " " + quote(word)
	}
	return append([]string{shell, "-c", lines + ` "$f" "$@"`, s.Name}, args...)
}

// literalArguments returns shell code that sets the script's arguments, so that a worker does not
// replace the placeholders of job arrays in them.
func literalArguments(args []string) string {
	code := "set --"
	for _, arg := range args {
		code += " " + literal(arg)
	}
	return code + "\n"
}

// literal is like quote, but also breaks up the placeholders of job arrays, such as {}.
func literal(text string) string { return strings.ReplaceAll(quote(text), "{", "{''") }

// needsBash reports whether a script for sh uses features of bash. On Slurm clusters, /bin/sh is
// usually bash. Other shells would print "not found" for a command such as "source", and continue.
func (s Script) needsBash() bool {
	words := strings.Fields(strings.Join(s.Interpreter, " "))
	isSh := slices.ContainsFunc(words, func(word string) bool { return path.Base(word) == "sh" })
	return isSh && (srunCall().Match(s.Text) || moduleCall().Match(s.Text) || sourceCall().Match(s.Text) ||
		shellsyntax.BashFeature(string(s.Text), shellsyntax.Host{}) != "")
}

// withBash replaces sh with bash in POSIX mode, and keeps the interpreter's options.
func withBash(interpreter []string) []string {
	words := strings.Fields(strings.Join(interpreter, " "))
	i := slices.IndexFunc(words, func(word string) bool { return path.Base(word) == "sh" })
	return append([]string{"bash", "--posix"}, words[i+1:]...)
}

var (
	sourceCall = lazyregexp.New(`(?m)^[^#\n]*\bsource\s`)
	moduleCall = lazyregexp.New(`(?m)^(?:[^#\n]*[;&|(]|[^#\n]*\b(?:then|do|else))?[ \t]*(?:module|ml)[ \t]+[^=\s]`)

	// moduleTest matches a script that is prepared for a machine without environment modules.
	moduleTest = lazyregexp.New(`\b(?:command -v|type|which|hash)\b.*\b(?:module|ml)\b|\b(?:module|ml)\s.*(?:\|\||2>\s*/dev/null)`)
)

// moduleFallback is bash code that loads the worker's environment modules if the submitter's shell did
// not export them. If there are none, "module" ends the script, which would otherwise continue with
// the wrong programs.
const moduleFallback = `if ! type module >/dev/null 2>&1; then
  module() {
    local init
    for init in /etc/profile.d/modules.sh /etc/profile.d/lmod.sh /etc/profile.d/z00_lmod.sh; do
      if [ -r $init ]; then unset -f module ml; . $init; type module >/dev/null 2>&1 || break; module "$@"; return; fi
    done
    echo "module $*: this worker has no environment modules: install them, or remove the line" >&2
    exit 127
  }
  export -f module
  type ml >/dev/null 2>&1 || { ml() { module load "$@"; }; export -f ml; }
fi
`

// srunCall matches a line that calls srun.
var srunCall = lazyregexp.New(`(?m)^[^#\n]*\bsrun\b.*$`)

// mailAtStart returns shell code for --mail-type=BEGIN. An array sends one mail, from its first element.
// A failure is printed to the task's own stderr, and does not stop the job.
func (j *Job) mailAtStart() string {
	if j.startMail == "" {
		return ""
	}
	return `[ "$MW_INDEX" != "$SLURM_ARRAY_TASK_MIN" ] || echo "$MW_TASK_ID, on $SLURMD_NODENAME" | mail -s "$MW_NAME: started" ` + literal(j.startMail) + "\n"
}

// redirect returns shell code that applies the job's --input, --output and --error. As with sbatch,
// the paths are on the worker's machine, relative to the job's working directory. Missing directories
// are created.
func (j *Job) redirect() string {
	to, text := ">", ""
	if j.Append {
		to = ">>"
	}
	if j.umask != "" {
		text += "umask " + quote(j.umask) + "\n"
	}
	for _, dir := range slices.Compact([]string{path.Dir(j.Output), path.Dir(j.Error)}) {
		if dir != "." && dir != "/dev" {
			text += "mkdir -p -- " + expandPattern(dir) + "\n"
		}
	}
	if j.Input != "" {
		text += "exec <" + expandPattern(j.Input) + " || exit\n"
	}
	if j.Output != "" {
		text += "exec " + to + expandPattern(j.Output) + " || exit\n"
	}
	switch {
	case j.Error != "" && j.Error != j.Output:
		text += "exec 2" + to + expandPattern(j.Error) + " || exit\n"
	case j.Output != "":
		text += "exec 2>&1\n"
	}
	return text
}

// patternSymbols maps the % symbols of sbatch's file name patterns to shell expressions.
var patternSymbols = map[byte]string{
	'%': `%`,
	'A': `${SLURM_ARRAY_JOB_ID-$SLURM_JOB_ID}`,
	'a': `${SLURM_ARRAY_TASK_ID-4294967294}`, // Slurm's value for a job that is not an array
	'J': `$SLURM_JOB_ID`,
	'j': `$SLURM_JOB_ID`,
	'N': `$SLURMD_NODENAME`,
	'n': `0`,
	's': `batch`,
	't': `0`,
	'u': `$SLURM_JOB_USER`,
	'x': `$SLURM_JOB_NAME`,
}

// expandPattern converts a file name pattern such as logs/%x_%4a.out to one shell word.
func expandPattern(pattern string) string {
	if strings.Contains(pattern, `\`) { // as in sbatch, a backslash disables expansion
		return quote(strings.ReplaceAll(pattern, `\`, ""))
	}
	var b strings.Builder
	for {
		before, rest, found := strings.Cut(pattern, "%")
		b.WriteString(quote(before))
		if !found {
			return b.String()
		}
		symbol := strings.TrimLeft(rest, "0123456789")
		width := rest[:len(rest)-len(symbol)]
		if symbol == "" || patternSymbols[symbol[0]] == "" {
			b.WriteString(quote("%" + width))
			pattern = symbol
			continue
		}
		value := `"` + patternSymbols[symbol[0]] + `"`
		if width != "" && len(width) < 3 && strings.IndexByte("AaJjnt", symbol[0]) >= 0 {
			value = fmt.Sprintf(`"$(printf %%0%sd %s)"`, strings.TrimLeft(width, "0"), value)
		}
		b.WriteString(value)
		pattern = symbol[1:]
	}
}

// quote quotes text as one shell word.
func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// Command returns the script name and arguments from a command built by [Script.Argv]. ok is false
// for any other command.
func Command(argv []string) (words []string, ok bool) { return workflow.ScriptCommand(argv) }

// Text formats a task's command for display, prefixed with the task's name if it has one. For a
// script, it shows the script's name and arguments instead of the shell wrapper.
func Text(s task.Spec) string { return workflow.CommandText(s) }
