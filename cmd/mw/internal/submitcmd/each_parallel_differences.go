package submitcmd

import (
	"fmt"
	"os"
	"strings"
	"syscall"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// requestParallelVariables makes the workers set GNU parallel's variables, with --gnu or if the command mentions
// them. It rejects a command that needs a variable that mw cannot provide.
func requestParallelVariables(c *cli.Context, spec *task.Spec) error {
	if spec.Handler != "" {
		return nil
	}
	text := spec.Shell + " " + strings.Join(spec.Argv, " ")
	if script := scriptOf(c); script != nil {
		text = string(script.Text)
	}
	mentioned, given := mentionedVariables(text, os.Environ()), givenVariables(spec)
	explicit, _ := readEnv(c) // parseSpecArgs has reported any error
	for _, name := range []string{records.GNUSequenceVariable, records.GNUSlotVariable} {
		_, isExplicit := explicit[name]
		_, isGiven := given[name] // With --gnu, the value of an enclosing GNU parallel does not apply.
		if c.Bool("gnu") && !isExplicit || mentioned[name] && !isGiven {
			setVariable(spec, name, "")
		}
	}
	for name := range strings.FieldsSeq(records.GNUUnsupportedVariables) {
		if _, isGiven := given[name]; mentioned[name] && !isGiven && !strings.Contains(text, "${"+name+":-") {
			return cmdline.Usagef(c, "mw does not set GNU parallel's $%s: use $MW_TASK_ID, $MW_WORKER or mktemp instead, or add --env %[1]s=VALUE", name)
		}
	}
	return nil
}

func setVariable(spec *task.Spec, name, value string) {
	if spec.Env == nil {
		spec.Env = make(map[string]string)
	}
	spec.Env[name] = value
}

// warnAboutUmask warns with --gnu if the caller's umask hides files from other accounts. The umask is not sent,
// because the caller could then not read the files of a worker that runs under another account.
func warnAboutUmask(c *cli.Context, spec task.Spec) {
	if !c.Bool("gnu") || shellsyntax.Mentions(spec.Shell, "umask") {
		return
	}
	mask := syscall.Umask(0o077)
	syscall.Umask(mask)
	if mask&syscall.S_IROTH != 0 {
		noteOnce(`warning: the commands use the worker's umask; to keep their files private, start the command with "umask %03o;"`, mask)
	}
}

// checkEndMarker rejects "--gnu -e WORD" if WORD is a value and names no variable. GNU parallel would ignore the
// values from that word on, whereas -e means --env in mw.
func checkEndMarker(c *cli.Context, a task.Array, blocks [][]byte) error {
	argv := cmdline.Argv(c)
	flags := argv[:max(0, len(argv)-c.NArg())]
	for i := 1; i < len(flags) && c.Bool("gnu"); i++ {
		word := flags[i]
		if _, isSet := os.LookupEnv(word); flags[i-1] != "-e" || isSet || strings.Contains(word, "=") {
			continue
		}
		if _, found := findValue(a, blocks, func(_ int, value string) bool { return value == word }); found {
			err := fmt.Errorf("-e means --env in mw, so the input does not end at %.40q", word)
			return &cmdline.Failure{Err: err, Code: cmdline.ExitUsage, Hint: option.ParallelHint("eof")}
		}
	}
	return nil
}
