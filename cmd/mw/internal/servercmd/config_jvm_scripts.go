package servercmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"

	"github.com/mwqueue/mw/internal/syntax/lazyregexp"
)

// jvmScriptNames lists the files next to zoo.cfg that set JVM flags, in the order in which Debian's
// service and zkEnv.sh read them.
var jvmScriptNames = []string{"environment", "zookeeper-env.sh", "java.env"}

// unevaluated replaces a command substitution, so that the other flags of the variable stay usable.
const unevaluated = "$(…)"

// The jvmScripts type holds what can be learned from those files without running a command.
//
// Only plain, top-level assignments take effect. The others, such as those behind a condition or in
// an included file, are uncertain. They show which flags the server may be missing. Assignments
// behind a condition that is certainly false are left out.
type jvmScripts struct {
	dir         string
	assignments []scriptAssignment
	uncertain   int      // the number of uncertain assignments
	opaque      []string // text that could not be evaluated at all

	// hiddenState is true if a statement may have changed variables or the working directory in an
	// unknown way. No condition can be decided then.
	hiddenState bool

	// hidden holds the variables that a loop or a function assigns. Their values are unknown.
	hidden map[string]bool
}

type scriptAssignment struct {
	*syntax.Assign
	rank int // 0 if the assignment takes effect; otherwise its position among the uncertain ones, from 1
}

// readJVMScripts reads the scripts in a directory. It calls warnf with a script's name if a relevant
// flag may be missing or wrong.
func readJVMScripts(dir string, warnf func(name, format string, args ...any)) *jvmScripts {
	j := &jvmScripts{dir: dir, hidden: map[string]bool{}}
	for _, name := range jvmScriptNames {
		unset, err := j.read(filepath.Join(dir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			warnf(name, "was not fully read (%v): move its settings to zoo.cfg", err)
		}
		for _, variable := range unset {
			warnf(name, "uses $%s in a JVM flag, but that variable is empty: export it, or move the setting to zoo.cfg", variable)
		}
	}
	return j
}

// read adds the assignments of a script, and returns the empty variables that relevant flags use. It
// returns an error if it has skipped a statement that may set a relevant property.
func (j *jvmScripts) read(path string) (unset []string, err error) {
	text, file, err := j.parse(path)
	if err != nil {
		return nil, err
	}
	vars := j.variables(0)
	for _, stmt := range file.Stmts {
		source := text[stmt.Pos().Offset():stmt.End().Offset()]
		list := assignments(stmt)
		if len(list) == 0 {
			j.addUncertain(stmt, true)
			if maySetProperty(source) {
				err = fmt.Errorf("line %d is not a plain assignment", stmt.Pos().Line())
			}
		}
		for _, a := range list {
			if a.Array != nil {
				j.addUncertain(a, false)
				continue
			}
			source := text[a.Pos().Offset():a.End().Offset()]
			unset = append(unset, vars.emptyInFlags(source)...)
			j.assignments = append(j.assignments, scriptAssignment{Assign: a})
			if failed := vars.assign(a); failed != nil {
				j.opaque = append(j.opaque, source)
				j.hiddenState = true
				err = cmp.Or(err, failed)
			}
		}
	}
	slices.Sort(unset)
	return slices.Compact(unset), err
}

// parse reads a script. It records a script with a syntax error as opaque.
func (j *jvmScripts) parse(path string) (text string, file *syntax.File, err error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return "", nil, err
	}
	text = strings.ReplaceAll(strings.TrimPrefix(string(b), "\ufeff"), "\r\n", "\n")
	file, err = syntax.NewParser().Parse(strings.NewReader(text), "")
	if err != nil {
		j.opaque = append(j.opaque, text)
		j.hiddenState = true
	}
	return text, file, err
}

// addUncertain adds the assignments within a node, and optionally within the files that it includes.
// It skips the branches that a shell would certainly skip.
func (j *jvmScripts) addUncertain(node syntax.Node, followIncludes bool) {
	add := func(stmts ...*syntax.Stmt) {
		for _, stmt := range stmts {
			j.addUncertain(stmt, followIncludes)
		}
	}
	syntax.Walk(node, func(node syntax.Node) bool {
		switch n := node.(type) {
		case *syntax.Assign:
			j.uncertain++
			j.assignments = append(j.assignments, scriptAssignment{n, j.uncertain})
		case *syntax.Stmt:
			if isLoopOrFunction(n) && !j.hiddenState {
				j.hiddenState = true // the body may run later or repeatedly, with other values
				add(n)
				j.hiddenState = !j.hideAssigned(n)
				return false
			}
			if call, ok := n.Cmd.(*syntax.CallExpr); ok && len(call.Args) > 0 {
				j.addCommand(n, call.Args, followIncludes)
			}
		case *syntax.ParamExp:
			if assignsDefault(n) {
				j.addDefault(n)
			}
		}
		return !j.addBranches(node, add)
	})
}

func isLoopOrFunction(stmt *syntax.Stmt) bool {
	switch stmt.Cmd.(type) {
	case *syntax.ForClause, *syntax.WhileClause, *syntax.FuncDecl:
		return true
	}
	return false
}

// inertCommands lists the shell builtins that change no variable and no file.
var inertCommands = []string{"echo", "[", "test", "true", "false", ":", "break", "continue"}

// hideAssigned adds the variables that a loop or a function assigns to j.hidden. It returns false if
// the statement may also change anything else that a condition reads.
func (j *jvmScripts) hideAssigned(stmt *syntax.Stmt) bool {
	_, isFunction := stmt.Cmd.(*syntax.FuncDecl)
	for node := range syntax.Preorder(stmt) {
		known := true
		switch n := node.(type) {
		case *syntax.Assign:
			known = n.Name != nil // an option or a computed name, as in export "$1"
			if known {
				j.hidden[n.Name.Value] = true
			}
		case *syntax.WordIter:
			j.hidden[n.Name.Value] = true
		case *syntax.ParamExp:
			known = n.Param != nil && !n.Excl
			if known && assignsDefault(n) {
				j.hidden[n.Param.Value] = true
			}
		case *syntax.CallExpr:
			known = len(n.Args) == 0 || slices.Contains(inertCommands, n.Args[0].Lit()) ||
				isFunction && n.Args[0].Lit() == "return"
		case *syntax.FuncDecl:
			known = n.Name != nil && !slices.Contains(inertCommands, n.Name.Value)
		case *syntax.ForClause:
			known = !n.Select
		case *syntax.BinaryTest:
			known = n.Op != syntax.TsReMatch // sets BASH_REMATCH
		case *syntax.Redirect:
			known = n.N == nil || !strings.HasPrefix(n.N.Value, "{") // {NAME}>FILE assigns NAME
			known = known && (n.Word.Lit() == "/dev/null" || n.Op == syntax.DplOut && slices.Contains([]string{"1", "2"}, n.Word.Lit()))
		case *syntax.Stmt, *syntax.Block, *syntax.BinaryCmd, *syntax.IfClause, *syntax.WhileClause,
			*syntax.CaseClause, *syntax.CaseItem, *syntax.DeclClause, *syntax.TestClause, *syntax.UnaryTest,
			*syntax.Word, *syntax.Lit, *syntax.SglQuoted, *syntax.DblQuoted, *syntax.CmdSubst:
		default:
			known = false
		}
		if !known {
			return false
		}
	}
	return true
}

func assignsDefault(p *syntax.ParamExp) bool {
	return p.Param != nil && p.Exp != nil && (p.Exp.Op == syntax.AssignUnset || p.Exp.Op == syntax.AssignUnsetOrNull)
}

// addDefault adds the assignment that ${NAME:=VALUE} makes.
func (j *jvmScripts) addDefault(p *syntax.ParamExp) {
	if j.variables(0).get(p.Param.Value) == "" {
		j.addUncertain(&syntax.Assign{Name: p.Param, Value: p.Exp.Word}, false)
	}
}

// addCommand records what a simple command may do to the flags.
func (j *jvmScripts) addCommand(stmt *syntax.Stmt, args []*syntax.Word, followIncludes bool) {
	switch args[0].Lit() {
	case "echo", "[", "test":
		return
	case ".", "source":
		if !followIncludes || len(args) < 2 || !j.include(args[1]) {
			j.hiddenState = true
		}
	case "eval", "read", "unset", "cd":
		j.hiddenState = true
	}
	var source strings.Builder
	if err := syntax.NewPrinter().Print(&source, stmt); err == nil {
		j.opaque = append(j.opaque, source.String())
	}
}

// include adds the assignments of an included file as uncertain. It reports whether it could
// identify and read the file.
func (j *jvmScripts) include(word *syntax.Word) bool {
	vars := j.variables(j.uncertain)
	path, _ := vars.expand(word)
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return false
	}
	_, file, err := j.parse(path)
	if err == nil {
		j.addUncertain(file, false) // deeper includes lead to general files such as shell completions
	}
	return err == nil && !*vars.readHidden
}

// variables returns the variables as they would be if the first n uncertain assignments ran too.
func (j *jvmScripts) variables(n int) shellVariables {
	vars := shellVariables{values: map[string]string{"ZOOCFGDIR": j.dir}, hidden: maps.Clone(j.hidden), readHidden: new(bool)}
	for _, a := range j.assignments {
		if a.rank <= n {
			vars.assign(a.Assign) // read reports the errors
			if *vars.readHidden {
				vars.hidden[a.Name.Value] = true
				*vars.readHidden = false
			}
		}
	}
	return vars
}

// These patterns find the flags in opaque text.
var (
	shellComment = lazyregexp.New(`(?m)(^|\s)#.*`)
	literalFlag  = lazyregexp.New(`-Dzookeeper\.[\w.]+=[^\s"';)}]*`)
)

// possibleFlags returns lists of flags that a shell might pass to the JVM. Each uncertain assignment
// is the last one to run for one list, so that an else branch does not hide its if branch.
func (j *jvmScripts) possibleFlags() (lists []string) {
	for n := range j.uncertain + 1 {
		vars := j.variables(n)
		var values []string
		for _, variable := range jvmVariables {
			values = append(values, vars.get(variable))
		}
		lists = append(lists, strings.Join(values, " "))
	}
	for _, text := range j.opaque {
		lists = append(lists, literalFlag().FindAllString(shellComment().ReplaceAllString(text, ""), -1)...)
	}
	return lists
}

func maySetProperty(statement string) bool {
	includes := strings.HasPrefix(statement, ". ") || strings.HasPrefix(statement, "source ")
	return includes || serverProperty().MatchString(statement)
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
type shellVariables struct {
	values     map[string]string
	hidden     map[string]bool // the variables that a loop or a function assigns, and those derived from them
	readHidden *bool           // set when get returns a hidden variable
}

func (v shellVariables) get(name string) string {
	if v.hidden[name] {
		*v.readHidden = true
	}
	if value, ok := v.values[name]; ok {
		return value
	}
	return os.Getenv(name)
}

// assign applies one assignment. It joins the elements of an array with spaces.
func (v shellVariables) assign(a *syntax.Assign) error {
	if a.Naked || a.Name == nil {
		return nil
	}
	value, err := v.expand(a.Value)
	if err != nil {
		return fmt.Errorf("line %d: %w", a.Pos().Line(), err)
	}
	if a.Array != nil {
		for _, element := range a.Array.Elems {
			text, _ := v.expand(element.Value)
			value += " " + text
		}
	}
	if a.Append {
		value = v.get(a.Name.Value) + value
	}
	v.values[a.Name.Value] = value
	return nil
}

// expand returns the value of a word, and runs no command.
func (v shellVariables) expand(word *syntax.Word) (string, error) {
	return expandWith(v, func(cfg *expand.Config) (string, error) { return expand.Literal(cfg, word) })
}

// expandWith calls a function of package expand with the given variables, and runs no command.
func expandWith[T any](v shellVariables, f func(*expand.Config) (T, error)) (value T, err error) {
	defer func() {
		if r := recover(); r != nil { // package expand panics on some expansions that it does not implement
			err = fmt.Errorf("unsupported expansion: %v", r)
		}
	}()
	return f(&expand.Config{
		Env: expand.FuncEnviron(v.get),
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
