package servercmd

import (
	"maps"
	"os"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// A scriptInterpreter computes every JVM flag that shell scripts may set, without running a command.
//
// It is an abstract interpreter: each variable has a set of possible values. It rules out a branch
// or a value only through constructs on its allowlists. Every other construct goes to
// [scriptInterpreter.unknown], after which no condition is decided.
//
// Its result sets nothing: it only makes the server refuse to start without a restriction. The interpreter of
// mvdan.cc/sh cannot replace it, because that follows one branch, and would miss a restriction that depends on
// a command. A search of the text would refuse scripts whose restriction is inactive.
type scriptInterpreter struct {
	values    map[string][]string // the possible values of each variable that a script assigns
	history   map[string][]string // the values that each variable has had at any time
	readonly  map[string]bool
	functions map[string][]*syntax.Stmt // the possible bodies of each function
	declared  map[string]bool           // the functions that certainly exist
	uncalled  []string                  // the functions defined since the last unknown construct
	active    []string                  // the running functions and files
	mentioned map[syntax.Node]bool      // the nodes whose source is in opaque
	skipped   map[string]bool           // the files included after the step limit
	steps     int

	conditional  bool // the current statement may be skipped, so an assignment only adds values
	mayReturn    bool // the current function or file may have returned, with the same consequence
	forgotten    bool // any variable of the environment may have changed
	filesChanged bool // any file or the working directory may have changed
	lost         bool // anything may have changed, including the meaning of later statements

	flags  []string // lists of flags that the JVM may receive
	opaque []string // the source of constructs whose effect on the flags is unknown
}

const (
	maxScriptSteps = 5000 // limits the time for nested loops and calls
	maxLoopPasses  = 8
)

// These allowlists contain the commands that change neither variables nor files, the programs that
// may change files, and the builtins that change only values of variables or the working directory.
var (
	readingCommands = strings.Fields(`: [ test true false echo pwd ulimit umask type which sleep logger
		basename cat cut date dirname expr free getconf grep head hostname id ls nproc readlink realpath
		tail tr uname wc whoami`)
	writingCommands   = strings.Fields(`awk chgrp chmod chown cp find install java ln mkdir mv rm sed sort tee touch`)
	assigningBuiltins = strings.Fields(`cd getopts mapfile printf read readarray shift`)
)

var (
	harmlessOption = lazyregexp.New(`^([-+][aeux]*o?|allexport|errexit|nounset|pipefail|xtrace)$`)
	plainFormat    = lazyregexp.New(`^([^-%]|%[sd])([^%]|%[sd])*$`)
	programPath    = lazyregexp.New(`^[\w.-]*/[\w./-]+$`)
	declOption     = lazyregexp.New(`^-[agrx]+$`)
	identifier     = lazyregexp.New(`[A-Za-z_]\w*`)
	shellComment   = lazyregexp.New(`(?m)(^|\s)#.*`)
	literalFlag    = lazyregexp.New(`-Dzookeeper\.[\w.]+=[^\s"';)}]*`)
)

// possibleJVMFlags returns lists of flags that a shell might pass to the JVM after it has run the
// scripts in a directory.
func possibleJVMFlags(dir string, paths []string) []string {
	in := &scriptInterpreter{
		values:    map[string][]string{"ZOOCFGDIR": {dir}},
		history:   map[string][]string{},
		readonly:  map[string]bool{},
		functions: map[string][]*syntax.Stmt{},
		declared:  map[string]bool{},
		mentioned: map[syntax.Node]bool{},
		skipped:   map[string]bool{},
	}
	for _, path := range paths {
		in.runFile(path)
	}
	if in.lost {
		in.callAll(slices.Sorted(maps.Keys(in.functions)))
	}
	in.recordFlags()
	return append(in.flags, in.opaqueFlags()...)
}

// recordFlags adds the current values of the JVM's variables to the possible flags.
func (in *scriptInterpreter) recordFlags() {
	lists := []string{""}
	for _, name := range jvmVariables {
		lists = concatenate(concatenate(lists, in.get(name)), []string{" "})
	}
	for i, list := range lists {
		lists[i] = separateFlags(list)
	}
	in.flags = union(in.flags, lists)
}

// opaqueFlags returns the flags in the opaque source, and in the variables that it names directly or
// through other variables.
func (in *scriptInterpreter) opaqueFlags() (lists []string) {
	unquote := strings.NewReplacer(`"`, "", `'`, "", `\`, "")
	var names []string
	for _, text := range in.opaque {
		lists = append(lists, literalFlag().FindAllString(unquote.Replace(text), -1)...)
		names = append(names, identifier().FindAllString(text, -1)...)
	}
	seen := map[string]bool{}
	for i := 0; i < len(names); i++ {
		if seen[names[i]] {
			continue
		}
		seen[names[i]] = true
		for _, value := range union(in.history[names[i]], in.get(names[i])) {
			lists = append(lists, strings.Join(literalFlag().FindAllString(unquote.Replace(value), -1), " "))
			names = append(names, identifier().FindAllString(value, -1)...)
		}
	}
	return lists
}

// runFile interprets a script, and reports whether it could read the script.
func (in *scriptInterpreter) runFile(path string) bool {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() || slices.Contains(in.active, path) {
		return false
	}
	text, file, err := parseScript(path)
	if err != nil {
		in.opaque = append(in.opaque, shellComment().ReplaceAllString(text, ""))
		in.loseTrack()
		return false
	}
	in.enter(path, file.Stmts)
	return true
}

// enter runs the statements of a function or a file.
func (in *scriptInterpreter) enter(name string, stmts []*syntax.Stmt) {
	mayReturn := in.mayReturn
	in.active = append(in.active, name)
	in.run(stmts...)
	in.active = in.active[:len(in.active)-1]
	in.mayReturn = mayReturn
}

// when calls f unless the condition fails.
func (in *scriptInterpreter) when(condition verdict, f func()) {
	if condition == fails {
		return
	}
	conditional := in.conditional
	in.conditional = conditional || condition == undecided
	f()
	in.conditional = conditional
}

// run interprets statements, and returns whether the last statement succeeds.
func (in *scriptInterpreter) run(stmts ...*syntax.Stmt) (result verdict) {
	for _, stmt := range stmts {
		in.steps++
		if in.steps > maxScriptSteps {
			in.skip(stmt)
			result = undecided
			continue
		}
		runs := holds
		if stmt.Background || stmt.Coprocess || stmt.Disown {
			runs = undecided
		}
		for _, r := range stmt.Redirs {
			runs = min(runs, in.redirect(stmt, r))
		}
		in.when(runs, func() { result = in.command(stmt) })
		if stmt.Negated {
			result = -result
		}
		if runs != holds || in.lost {
			result = undecided
		}
	}
	return result
}

// skip records a statement after the step limit, and reads each file that it includes once.
func (in *scriptInterpreter) skip(stmt *syntax.Stmt) {
	in.unknown(stmt)
	for node := range syntax.Preorder(stmt) {
		call, ok := node.(*syntax.CallExpr)
		if !ok || len(call.Args) < 2 || !isInclude(call.Args[0].Lit()) {
			continue
		}
		for _, path := range in.expand(call.Args[1]) {
			if !in.skipped[path] {
				in.skipped[path] = true
				in.runFile(path)
			}
		}
	}
}

func isInclude(command string) bool {
	return command == "." || command == "source"
}

// redirect records the effects of a redirection, and returns whether it succeeds.
func (in *scriptInterpreter) redirect(stmt *syntax.Stmt, r *syntax.Redirect) verdict {
	if r.N != nil && !isNumber(r.N.Value) { // {NAME}>FILE assigns NAME
		in.unknown(stmt)
	}
	in.scan(r)
	if isHarmlessRedirect(r) {
		return holds
	}
	if isInputRedirect(r) {
		in.mention(r) // a here-document may contain flags
	} else {
		in.filesChanged = true
	}
	return undecided
}

func isHarmlessRedirect(r *syntax.Redirect) bool {
	target := r.Word.Lit()
	return target == "/dev/null" || r.Op == syntax.DplOut && (target == "1" || target == "2")
}

func isInputRedirect(r *syntax.Redirect) bool {
	return r.Op == syntax.RdrIn || r.Op == syntax.Hdoc || r.Op == syntax.DashHdoc || r.Op == syntax.WordHdoc
}

// command interprets a statement without its redirections, and returns whether it succeeds.
func (in *scriptInterpreter) command(stmt *syntax.Stmt) verdict {
	switch cmd := stmt.Cmd.(type) {
	case nil:
	case *syntax.CallExpr:
		return in.simpleCommand(stmt, cmd)
	case *syntax.TestClause:
		in.scan(cmd.X)
		return in.agree(cmd, func(b binding) verdict { return b.decideTest(cmd.X) })
	case *syntax.BinaryCmd:
		return in.binaryCommand(cmd)
	case *syntax.Block:
		return in.run(cmd.Stmts...)
	case *syntax.Subshell:
		in.when(undecided, func() { in.enter("", cmd.Stmts) })
	case *syntax.DeclClause:
		in.declare(cmd)
	case *syntax.IfClause:
		in.ifClause(cmd)
	case *syntax.CaseClause:
		in.caseClause(cmd)
	case *syntax.ForClause:
		in.forClause(cmd)
	case *syntax.WhileClause:
		in.loop(cmd, func() {
			in.run(cmd.Cond...)
			in.run(cmd.Do...)
		})
	case *syntax.FuncDecl:
		in.define(cmd)
	case *syntax.ArithmCmd, *syntax.LetClause:
		in.forget(stmt)
	default:
		in.unknown(stmt)
	}
	return undecided
}

func (in *scriptInterpreter) binaryCommand(cmd *syntax.BinaryCmd) verdict {
	var second verdict
	switch cmd.Op {
	case syntax.AndStmt:
		first := in.run(cmd.X)
		in.when(first, func() { second = in.run(cmd.Y) })
		return min(first, second)
	case syntax.OrStmt:
		first := in.run(cmd.X)
		in.when(-first, func() { second = in.run(cmd.Y) })
		return max(first, second)
	}
	in.when(undecided, func() { in.run(cmd.X, cmd.Y) }) // a pipeline
	return undecided
}

func (in *scriptInterpreter) ifClause(clause *syntax.IfClause) {
	result := holds // an else branch has no condition
	if len(clause.Cond) > 0 {
		result = in.run(clause.Cond...)
	}
	in.when(result, func() { in.run(clause.Then...) })
	if clause.Else != nil {
		in.when(-result, func() { in.ifClause(clause.Else) })
	}
}

func (in *scriptInterpreter) caseClause(clause *syntax.CaseClause) {
	fallsThrough := slices.ContainsFunc(clause.Items, func(item *syntax.CaseItem) bool { return item.Op != syntax.Break })
	in.scan(clause.Word)
	reached := holds
	for _, item := range clause.Items {
		words := &syntax.CallExpr{Args: append([]*syntax.Word{clause.Word}, item.Patterns...)}
		for _, word := range item.Patterns {
			in.scan(word)
		}
		result := undecided
		if !fallsThrough {
			result = in.agree(words, func(b binding) verdict { return b.matches(clause.Word, item.Patterns...) })
		}
		in.when(min(reached, result), func() { in.run(item.Stmts...) })
		reached = min(reached, -result)
	}
}

func (in *scriptInterpreter) forClause(clause *syntax.ForClause) {
	items := anyValue // splitting and globbing may produce other items
	iter, ok := clause.Loop.(*syntax.WordIter)
	if !ok || clause.Select {
		in.unknown(clause)
		in.loop(clause, func() { in.run(clause.Do...) })
		return
	}
	for _, word := range iter.Items {
		in.scan(word)
		items = union(items, in.expand(word))
	}
	in.loop(clause, func() {
		in.set(iter.Name.Value, items)
		in.run(clause.Do...)
	})
}

// loop repeats a loop's body until no variable gains a possible value.
func (in *scriptInterpreter) loop(clause syntax.Node, body func()) {
	for pass := range maxLoopPasses {
		before := *in
		before.values, before.functions = maps.Clone(in.values), maps.Clone(in.functions)
		before.readonly = maps.Clone(in.readonly)
		in.when(undecided, body)
		for name, values := range in.values {
			if pass > 1 && !slices.Equal(values, before.values[name]) {
				in.values[name] = widen(values)
			}
		}
		sameKnowledge := before.lost == in.lost && before.forgotten == in.forgotten && before.filesChanged == in.filesChanged
		sameNames := maps.Equal(before.readonly, in.readonly) && maps.EqualFunc(before.functions, in.functions, slices.Equal)
		if sameKnowledge && sameNames && maps.EqualFunc(before.values, in.values, slices.Equal) {
			return
		}
	}
	in.unknown(clause)
}

func (in *scriptInterpreter) define(decl *syntax.FuncDecl) {
	if decl.Name == nil {
		in.unknown(decl)
		return
	}
	name := decl.Name.Value
	if !slices.Contains(in.functions[name], decl.Body) {
		in.functions[name] = append(in.functions[name], decl.Body)
		in.uncalled = append(in.uncalled, name)
	}
	in.declared[name] = in.declared[name] || in.isCertain()
}

func (in *scriptInterpreter) isCertain() bool {
	return !in.conditional && !in.mayReturn && !in.lost
}

// callAll runs each possible body of the functions that are not running. Their assignments are
// conditional, because they may be local.
func (in *scriptInterpreter) callAll(names []string) {
	for _, name := range names {
		if !slices.Contains(in.active, name) {
			in.when(undecided, func() { in.enter(name, in.functions[name]) })
		}
	}
}

// declare interprets export, readonly, local, declare and typeset.
func (in *scriptInterpreter) declare(decl *syntax.DeclClause) {
	variant := decl.Variant.Value
	known := variant != "nameref" && in.functions[variant] == nil
	readonly := variant == "readonly"
	certain := variant == "export" || variant == "readonly" || variant != "local" && len(in.active) == 1
	values := make([][]string, len(decl.Args))
	for i, a := range decl.Args { // the shell expands all arguments first
		if a.Name == nil {
			known = known && declOption().MatchString(a.Value.Lit())
			readonly = readonly || strings.Contains(a.Value.Lit(), "r")
			certain = false
		} else if !a.Naked {
			values[i] = in.assignedValues(a)
		} else if variant != "export" && variant != "readonly" {
			values[i] = union(in.get(a.Name.Value), []string{unsetValue})
		}
	}
	for i, a := range decl.Args {
		if values[i] != nil {
			in.when(certainIf(certain), func() { in.set(a.Name.Value, values[i]) })
		}
		if a.Name != nil && readonly {
			in.readonly[a.Name.Value] = true
		}
	}
	if !known {
		in.unknown(decl)
	}
}

// simpleCommand interprets assignments and calls, and returns whether the command succeeds.
func (in *scriptInterpreter) simpleCommand(stmt *syntax.Stmt, call *syntax.CallExpr) verdict {
	for _, a := range call.Assigns { // before a command, the assignments are temporary
		in.when(certainIf(len(call.Args) == 0), func() { in.set(a.Name.Value, in.assignedValues(a)) })
	}
	if len(call.Args) == 0 {
		return undecided
	}
	for _, word := range call.Args {
		in.scan(word)
	}
	names := in.expand(call.Args[0])
	builtin := true
	for _, name := range names {
		if in.functions[name] != nil {
			builtin = false
			in.mention(stmt) // the arguments may be flags
			if slices.Contains(in.active, name) {
				in.unknown(stmt)
			}
			in.callAll([]string{name})
		}
		if !in.declared[name] {
			in.when(certainIf(builtin && len(names) == 1), func() { in.execute(stmt, name, call.Args[1:]) })
		}
	}
	if !builtin {
		return undecided
	}
	return in.agree(call, func(b binding) verdict { return b.decideCommand(call.Args) })
}

// execute records the effects of a builtin or a program.
func (in *scriptInterpreter) execute(stmt *syntax.Stmt, name string, args []*syntax.Word) {
	all := func(words []*syntax.Word, ok func(string) bool) bool {
		return !slices.ContainsFunc(words, func(word *syntax.Word) bool {
			return slices.ContainsFunc(in.expand(word), func(value string) bool { return !ok(value) })
		})
	}
	isFormat := func(s string) bool { return plainFormat().MatchString(s) && !strings.Contains(s, unevaluated) }
	isVariable := func(s string) bool { return syntax.ValidName(s) && in.functions[s] == nil }
	switch {
	case slices.Contains(readingCommands, name):
	case slices.Contains(writingCommands, name), programPath().MatchString(name):
		in.filesChanged = true
	case name == "command" && len(args) > 0 && args[0].Lit() == "-v": // only looks up a name
	case name == "set" && all(args, harmlessOption().MatchString):
	case name == "printf" && len(args) > 0 && all(args[:1], isFormat):
	case name == "break", name == "continue": // the body of a loop is conditional anyway
	case name == "return":
		in.mayReturn = true
	case name == "exit":
		in.recordFlags()
	case name == "unset" && all(args, isVariable):
		for _, word := range args {
			for _, variable := range in.expand(word) {
				in.when(certainIf(word.Lit() != ""), func() { in.set(variable, []string{unsetValue}) })
			}
		}
	case slices.Contains(assigningBuiltins, name):
		in.filesChanged = in.filesChanged || name == "cd"
		in.forget(stmt)
	case isInclude(name) && len(args) > 0:
		paths := in.expand(args[0])
		in.mention(stmt) // the arguments may be flags
		for _, path := range paths {
			in.when(certainIf(len(paths) == 1), func() {
				mayDiffer := in.filesChanged
				if !in.runFile(path) || mayDiffer {
					in.unknown(stmt)
				}
			})
		}
	default:
		in.unknown(stmt)
	}
}

// mention treats the flags in a node, and those in the variables that it names, as possible.
func (in *scriptInterpreter) mention(node syntax.Node) {
	if in.mentioned[node] {
		return
	}
	in.mentioned[node] = true
	if r, ok := node.(*syntax.Redirect); ok {
		node = &syntax.Stmt{Redirs: []*syntax.Redirect{r}}
	} else if test, ok := node.(syntax.TestExpr); ok {
		node = &syntax.TestClause{X: test}
	}
	var source strings.Builder
	if syntax.NewPrinter().Print(&source, node) == nil {
		in.opaque = append(in.opaque, source.String())
	}
}

// forget records a construct that may assign any variable. A later assignment makes a variable known again.
func (in *scriptInterpreter) forget(node syntax.Node) {
	in.mention(node)
	in.forgotten = true
	for name, values := range in.values {
		in.values[name] = union(values, anyValue)
	}
}

// unknown records a construct that is on no allowlist.
func (in *scriptInterpreter) unknown(node syntax.Node) {
	in.mention(node)
	in.loseTrack()
}

// loseTrack assumes that the shell may have called any function, ended the script, or changed the
// effect of later statements, as a trap or a name reference does.
func (in *scriptInterpreter) loseTrack() {
	in.lost = true
	uncalled := in.uncalled
	in.uncalled = nil
	in.callAll(uncalled)
}
