package servercmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// jvmScriptNames lists the files next to zoo.cfg that set JVM flags, in the order in which Debian's
// service and zkEnv.sh read them.
var jvmScriptNames = []string{"environment", "zookeeper-env.sh", "java.env"}

// unevaluated replaces a command substitution, so that the other flags of the variable stay usable.
const unevaluated = "$(…)"

// The jvmScripts type holds what can be learned from those files without running a command.
type jvmScripts struct {
	vars     shellVariables // the result of the plain, top-level assignments, which alone take effect
	possible []string       // lists of flags that a shell might pass to the JVM
}

// readJVMScripts reads the scripts in a directory. It calls warnf with a script's name if a relevant
// flag may be missing or wrong.
func readJVMScripts(dir string, warnf func(name, format string, args ...any)) *jvmScripts {
	j := &jvmScripts{vars: shellVariables{"ZOOCFGDIR": dir}}
	var paths []string
	for _, name := range jvmScriptNames {
		path := filepath.Join(dir, name)
		paths = append(paths, path)
		unset, err := j.read(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			warnf(name, "was not fully read (%v): move its settings to zoo.cfg", err)
		}
		for _, variable := range unset {
			warnf(name, "uses $%s in a JVM flag, but that variable is empty: export it, or move the setting to zoo.cfg", variable)
		}
	}
	j.possible = possibleJVMFlags(dir, paths)
	return j
}

// read adds the assignments of a script, and returns the empty variables that relevant flags use. It
// returns an error if it has skipped a statement that may set a relevant property.
func (j *jvmScripts) read(path string) (unset []string, err error) {
	text, file, err := parseScript(path)
	if err != nil {
		return nil, err
	}
	for _, stmt := range file.Stmts {
		source := text[stmt.Pos().Offset():stmt.End().Offset()]
		list := assignments(stmt)
		if len(list) == 0 && (includesFile(stmt) || serverProperty().MatchString(source)) {
			err = fmt.Errorf("line %d is not a plain assignment", stmt.Pos().Line())
		}
		for _, a := range list {
			if a.Array == nil {
				unset = append(unset, j.vars.emptyInFlags(text[a.Pos().Offset():a.End().Offset()])...)
				err = cmp.Or(err, j.vars.assign(a))
			}
		}
	}
	slices.Sort(unset)
	return slices.Compact(unset), err
}

// parseScript reads a script. It returns the text even if the script has a syntax error.
func parseScript(path string) (text string, file *syntax.File, err error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return "", nil, err
	}
	text = strings.ReplaceAll(strings.TrimPrefix(string(b), "\ufeff"), "\r\n", "\n")
	file, err = syntax.NewParser().Parse(strings.NewReader(text), "")
	return text, file, err
}

// includesFile reports whether a statement includes another script, also inside a loop or behind a condition.
func includesFile(stmt *syntax.Stmt) (found bool) {
	syntax.Walk(stmt, func(node syntax.Node) bool {
		if call, ok := node.(*syntax.CallExpr); ok && len(call.Args) > 1 && isInclude(call.Args[0].Lit()) {
			found = true
		}
		return !found
	})
	return found
}

// assignments returns the assignments of a statement such as "A=1" or "export A=1".
func assignments(stmt *syntax.Stmt) []*syntax.Assign {
	switch cmd := stmt.Cmd.(type) {
	case *syntax.DeclClause:
		return cmd.Args
	case *syntax.CallExpr:
		if len(cmd.Args) == 0 {
			return cmd.Assigns
		}
	}
	return nil
}

// The shellVariables type holds the assignments of shell scripts, which override the environment.
type shellVariables map[string]string

func (v shellVariables) get(name string) string {
	if value, ok := v[name]; ok {
		return value
	}
	return os.Getenv(name)
}

// assign applies one assignment.
func (v shellVariables) assign(a *syntax.Assign) error {
	if a.Naked || a.Name == nil {
		return nil
	}
	value, err := v.expand(a.Value)
	if err != nil {
		return fmt.Errorf("line %d: %w", a.Pos().Line(), err)
	}
	if a.Append {
		value = v.get(a.Name.Value) + value
	}
	v[a.Name.Value] = value
	return nil
}

// expand returns the value of a word, and runs no command.
func (v shellVariables) expand(word *syntax.Word) (string, error) {
	return expandWith(expand.FuncEnviron(v.get), func(cfg *expand.Config) (string, error) { return expand.Literal(cfg, word) })
}

// expandWith calls a function of package expand with the given variables, and runs no command.
func expandWith[T any](env expand.Environ, f func(*expand.Config) (T, error)) (value T, err error) {
	defer func() {
		if r := recover(); r != nil { // package expand panics on some expansions that it does not implement
			err = fmt.Errorf("unsupported expansion: %v", r)
		}
	}()
	return f(&expand.Config{
		Env: env,
		CmdSubst: func(w io.Writer, _ *syntax.CmdSubst) error {
			_, err := io.WriteString(w, unevaluated)
			return err
		},
		ProcSubst: func(*syntax.ProcSubst) (string, error) { return unevaluated, nil },
	})
}

// variableInFlag matches a relevant flag up to the first variable in its value, if that variable has
// no default.
var variableInFlag = lazyregexp.New(serverPropertyPattern + `[^\s$]*\$(\w+|\{\w+\})`)

// emptyInFlags returns the empty variables that the relevant flags of an assignment use.
func (v shellVariables) emptyInFlags(source string) (names []string) {
	for _, match := range variableInFlag().FindAllStringSubmatch(source, -1) {
		if name := strings.Trim(match[len(match)-1], "{}"); v.get(name) == "" {
			names = append(names, name)
		}
	}
	return names
}
