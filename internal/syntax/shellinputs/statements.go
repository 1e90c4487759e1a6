package shellinputs

import (
	"maps"
	"strconv"
	"strings"
	"sync"

	"mvdan.cc/sh/v3/syntax"
)

// These limits bound the time that recursion and nested loops take.
const (
	maxDepth      = 16
	maxStatements = 20_000
	maxLoopWords  = 16
)

// A walker follows a command's statements, and collects its inputs.
type walker struct {
	command Command
	inputs  Inputs
	scope

	functions map[string]*syntax.Stmt
	uncalled  map[string]bool

	written         []string // patterns of the paths that the command has written
	probed          []Path   // paths that it has only tested or removed, which is often a preparation to write them
	appended        []string // files that it has only appended to
	replaced        []string // patterns of the files whose old content it has discarded
	removed         []string // patterns of the paths that it has removed
	startedWriter   bool     // a program that may create any file is running
	hasUnknownFiles bool     // such a program has finished

	depth, statements int
}

// A scope is the state that a child process cannot change in its parent.
type scope struct {
	values              map[string]string // the variables that the command has assigned
	arguments           []word            // $1, $2, …
	traps               []string          // the code that runs when the shell exits or receives a signal
	document            string            // the here-document on the stdin of the current simple command
	hasStdin            bool              // no pipe or redirection has replaced the task's stdin
	hasUnknownVariables bool              // the shell has loaded code that may assign any variable
	isDeferred          bool              // the code may run at any time, so any file may exist
	dir                 string            // the working directory, relative to the first one, or unknown
	previousDir         string            // the target of "cd -"
	pushedDirs          []string
	shellOptions
	statusFlow
}

// inChild calls visit, and then restores the scope.
func (w *walker) inChild(visit func()) {
	outer := w.scope
	w.values, w.traps = maps.Clone(w.values), nil
	visit()
	w.runTraps()
	w.scope = outer
}

// runTraps visits the traps at the end of their shell, where the variables that they read have been assigned.
func (w *walker) runTraps() {
	for _, code := range w.traps {
		w.hasStdin, w.isDeferred = false, true
		w.code(code)
	}
}

func (w *walker) useStdin(use StdinUse) {
	if w.hasStdin {
		w.inputs.Stdin = max(w.inputs.Stdin, use)
	}
}

// script visits shell code.
func (w *walker) script(code string) {
	file, err := parse(code)
	if err != nil || w.depth >= maxDepth {
		w.unknownCode()
		return
	}
	w.depth++
	w.list(file.Stmts)
	w.depth--
}

// unknownCode records that the shell runs code that may do anything.
func (w *walker) unknownCode() {
	w.useStdin(MayReadStdin)
	w.hasUnknownVariables, w.startedWriter = true, true
}

// parsers pools the parsers, because an array's command is parsed once per element.
var parsers = sync.Pool{New: func() any { return syntax.NewParser() }}

func parse(code string) (*syntax.File, error) {
	parser := parsers.Get().(*syntax.Parser)
	defer parsers.Put(parser)
	return parser.Parse(strings.NewReader(strings.ToValidUTF8(code, "_")), "")
}

// list visits statements that run one after another.
func (w *walker) list(statements []*syntax.Stmt) {
	isLastChecked := w.isStatusChecked
	for i, s := range statements {
		if i > 0 {
			w.awaitPrograms()
		}
		if w.isStatusChecked = isLastChecked; i+1 < len(statements) {
			w.isStatusChecked = w.statements < maxStatements && w.checksStatus(statements[i+1:])
		}
		w.statement(s)
	}
}

// awaitPrograms records that the programs which have started have finished.
func (w *walker) awaitPrograms() {
	if w.startedWriter {
		w.startedWriter, w.hasUnknownFiles, w.probed = false, true, nil
	}
}

func (w *walker) statement(s *syntax.Stmt) {
	if w.statements++; w.statements > maxStatements {
		w.unknownCode()
		return
	}
	hadStdin, outerFlow := w.hasStdin, w.statusFlow
	if s.Background || s.Negated && !w.isCondition {
		w.statusFlow = statusFlow{}
	}
	var outputs, appended []word
	document := ""
	for _, r := range s.Redirs {
		target := w.word(r.Word)
		isStdin := r.N == nil || r.N.Value == "0"
		switch r.Op {
		case syntax.RdrIn:
			w.read(target, Read)
			if s.Cmd == nil && target.isStdin() { // as in $(</dev/stdin)
				w.useStdin(ReadsStdin)
			}
			w.hasStdin = w.hasStdin && (!isStdin || target.isStdin())
		case syntax.Hdoc, syntax.DashHdoc, syntax.WordHdoc:
			text := target.text
			if r.Op != syntax.WordHdoc {
				text = w.hereDocument(r)
			}
			if w.foreignCode(text); isStdin {
				document = text
			}
			w.hasStdin = w.hasStdin && !isStdin
		case syntax.DplIn:
			w.useStdin(MayReadStdin)
			w.hasStdin = w.hasStdin && !isStdin
		case syntax.DplOut:
		case syntax.AppOut, syntax.AppAll, syntax.RdrInOut:
			w.appendTo(target)
			appended = append(appended, target)
			if r.Op == syntax.RdrInOut && isStdin {
				w.read(target, Read)
				w.hasStdin = w.hasStdin && target.isStdin()
			}
		default:
			outputs = append(outputs, target)
		}
	}
	w.document = document
	w.clause(s.Cmd)
	w.statusFlow = outerFlow
	for _, target := range appended {
		w.create(target)
	}
	for _, target := range outputs {
		w.write(target)
	}
	if call, ok := s.Cmd.(*syntax.CallExpr); !ok || len(call.Args) != 1 || call.Args[0].Lit() != "exec" {
		w.hasStdin = hadStdin
	}
}

func (w *walker) clause(command syntax.Command) {
	switch c := command.(type) {
	case nil:
	case *syntax.CallExpr:
		w.simpleCommand(c)
	case *syntax.BinaryCmd:
		if c.Op == syntax.Pipe || c.Op == syntax.PipeAll {
			w.inSubshell(w.pipefail && w.failsTask(), func() { w.statement(c.X) })
			hadStdin := w.hasStdin
			defer func() { w.hasStdin = hadStdin }()
			w.hasStdin = false
		} else {
			w.condition(c.Op == syntax.AndStmt && w.isStatusChecked || w.mayFailTask(c.Y), c.X)
			w.awaitPrograms()
		}
		w.statement(c.Y)
	case *syntax.Block:
		w.list(c.Stmts)
	case *syntax.Subshell:
		w.inSubshell(w.failsTask(), func() { w.list(c.Stmts) })
	case *syntax.IfClause:
		for isChecked := w.mayFailTask(c); c != nil; c = c.Else {
			w.condition(isChecked, c.Cond...)
			w.awaitPrograms()
			w.list(c.Then)
		}
	case *syntax.WhileClause:
		w.condition(false, c.Cond...)
		w.awaitPrograms()
		w.loopBody(c.Do)
	case *syntax.ForClause:
		w.forLoop(c)
	case *syntax.FuncDecl:
		w.declare(c)
	case *syntax.DeclClause:
		for _, a := range c.Args {
			w.assign(a, c.Variant.Value == "local")
		}
	case *syntax.TestClause:
		w.test(c)
	default:
		w.expansions(c)
	}
}

func (w *walker) simpleCommand(c *syntax.CallExpr) {
	words := w.fields(c.Args) // The shell expands them before it assigns.
	w.isAssignment = len(words) == 0
	run := func() {
		for _, a := range c.Assigns {
			w.assign(a, false)
		}
		w.call(words)
	}
	if len(words) > 0 && len(c.Assigns) > 0 && !isBuiltin(words[0].text) {
		w.inChild(run)
	} else {
		run()
	}
}

// assign visits an assignment. A name without a value, as in "export NAME", stays unchanged unless it is local.
func (w *walker) assign(a *syntax.Assign, isLocal bool) {
	value := w.word(a.Value)
	if a.Array != nil {
		w.expansions(a.Array)
	}
	switch {
	case a.Name == nil: // as in: export $(cat .env)
		w.hasUnknownVariables = w.hasUnknownVariables || value.isUnknown()
	case a.Append:
		w.values[a.Name.Value] = w.variable(a.Name.Value) + value.text
	case a.Array != nil || a.Index != nil || a.Naked && isLocal:
		w.values[a.Name.Value] = unknown
	case !a.Naked:
		w.values[a.Name.Value] = value.text
	}
}

// forLoop visits a loop's body once for each of its first words.
func (w *walker) forLoop(c *syntax.ForClause) {
	loop, ok := c.Loop.(*syntax.WordIter)
	if !ok {
		w.expansions(c.Loop)
		w.loopBody(c.Do)
		return
	}
	words := w.fields(loop.Items)
	if !loop.InPos.IsValid() {
		words = w.arguments
	}
	if len(words) == 0 {
		words = []word{{text: unknown}}
	}
	for _, item := range words[:min(len(words), maxLoopWords)] {
		if w.values[loop.Name.Value] = item.text; item.isGlob {
			w.inSubshell(false, func() { w.read(item, Read) }) // A loop can succeed without any match.
			w.values[loop.Name.Value] = unknown
		}
		w.loopBody(c.Do)
	}
}

// test visits a [[ … ]] clause.
func (w *walker) test(c *syntax.TestClause) {
	syntax.Walk(c.X, func(node syntax.Node) bool {
		switch n := node.(type) {
		case *syntax.UnaryTest:
			if operand, ok := n.X.(*syntax.Word); ok && isFileTest(n.Op.String()) {
				w.probe(w.word(operand))
				return false
			}
		case *syntax.Word:
			w.word(n)
			return false
		}
		return true
	})
}

func (w *walker) declare(f *syntax.FuncDecl) {
	if f.Name == nil {
		return
	}
	if w.functions == nil {
		w.functions, w.uncalled = make(map[string]*syntax.Stmt), make(map[string]bool)
	}
	w.functions[f.Name.Value], w.uncalled[f.Name.Value] = f.Body, true
}

// function visits the body of a function that the command has declared or received. It returns false if there is none.
func (w *walker) function(name string, arguments []word) bool {
	if definition, ok := w.command.Env["BASH_FUNC_"+name+"%%"]; ok && w.functions[name] == nil {
		w.script(name + definition)
	}
	body := w.functions[name]
	if body == nil || w.depth >= maxDepth {
		return false
	}
	delete(w.uncalled, name)
	outer := w.arguments
	w.arguments = arguments
	w.depth++
	w.statement(body)
	w.depth--
	w.arguments = outer
	return true
}

// argument returns the value of a parameter such as $1. ok is false for any other name.
func (w *walker) argument(name string) (value string, ok bool) {
	n, err := strconv.Atoi(name)
	if err != nil || n < 1 || n > len(w.arguments) {
		return "", false
	}
	return w.arguments[n-1].text, true
}
