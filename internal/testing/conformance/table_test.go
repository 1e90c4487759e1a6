package conformance

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/ops"
)

type (
	operation string
	kind      string
	state     string
)

const (
	opRepeat   operation = "submit-again"  // submit the same task with the same idempotency key
	opReuse    operation = "submit-other"  // submit another task with the same idempotency key
	opJoin     operation = "submit-unique" // submit another task with the same unique key, and ask to join
	opCancel   operation = "cancel"
	opTree     operation = "cancel-tree"
	opHold     operation = "hold"
	opRelease  operation = "release"
	opEdit     operation = "edit"       // change the priority
	opStart    operation = "edit-start" // change the start time to now
	opSignal   operation = "signal"
	opRequeue  operation = "requeue"
	opRetry    operation = "retry"
	opResume   operation = "resume"
	opWait     operation = "wait"
	opRemove   operation = "remove"
	opDescribe operation = "describe"
)

const (
	plain     kind = "task"
	array     kind = "array"
	element   kind = "element"
	workflow  kind = "workflow"
	step      kind = "step"
	scheduled kind = "scheduled"
	child     kind = "child"
	multiNode kind = "multi-node"
)

const (
	waiting      state = "waiting"
	delayed      state = "delayed"
	held         state = "held"
	running      state = "running"
	suspended    state = "suspended"
	disconnected state = "disconnected"
	failed       state = "failed"
	skipped      state = "skipped"
	done         state = "done"
	archived     state = "history" // has failed, and has moved to the history
)

var (
	operations = []operation{
		opRepeat, opReuse, opJoin, opCancel, opTree, opHold, opRelease, opEdit, opStart,
		opSignal, opRequeue, opRetry, opResume, opWait, opRemove, opDescribe,
	}
	kinds  = []kind{plain, array, element, workflow, step, scheduled, child, multiNode}
	states = []state{waiting, delayed, held, running, suspended, disconnected, failed, skipped, done, archived}
)

// A situation is a row of the table. It has one cell for each client.
type situation struct {
	op    operation
	kind  kind
	state state
}

func (s situation) String() string { return fmt.Sprintf("%s/%s/%s", s.op, s.kind, s.state) }

// A rule states the outcome of an operation for some kinds in some states.
type rule struct {
	kinds  []kind // nil matches every kind
	states []state
	then   outcome
}

func (r rule) matches(k kind, s state) bool {
	return (r.kinds == nil || slices.Contains(r.kinds, k)) && slices.Contains(r.states, s)
}

// An outcome is a client's answer, and the change that follows.
type outcome struct {
	answer    answer
	effect    effect
	isPassive bool // the operation changes nothing

	void string // if set, the reason why the situation cannot arise
}

// An answer is what a client returns: success, the code of a refusal in the HTTP API, or a state.
type answer string

const (
	success answer = "ok"
	pending answer = "pending" // The call does not return.
)

// ruleFor returns the first rule that matches a situation, or nil.
func ruleFor(s situation) *rule {
	for _, list := range [][]rule{impossible, rules[s.op]} {
		if i := slices.IndexFunc(list, func(r rule) bool { return r.matches(s.kind, s.state) }); i >= 0 {
			return &list[i]
		}
	}
	return nil
}

func situations() (all []situation) {
	for _, op := range operations {
		for _, k := range kinds {
			for _, s := range states {
				all = append(all, situation{op, k, s})
			}
		}
	}
	return all
}

func TestEverySituationHasARule(t *testing.T) {
	used := make(map[*rule]bool)
	for _, s := range situations() {
		r := ruleFor(s)
		if r == nil {
			t.Errorf("%s has no rule", s)
		}
		used[r] = true
	}
	for op, list := range rules {
		for i := range list {
			if !used[&list[i]] {
				t.Errorf("rule %d of %s never applies", i+1, op)
			}
		}
	}
}

// coveredOperations assigns each method of [ops.Controller], and each action of its method Control, to the
// operation that tests it.
var coveredOperations = map[string]operation{
	"Control": opCancel, "Cancel": opCancel, "RequestCancel": opCancel, "RequestCancelUnlessRunning": opCancel, "AwaitCancel": opCancel,
	"CancelTrees": opTree, "Hold": opHold, "Release": opRelease, "Remove": opRemove, "Edit": opEdit,
	"Signal": opSignal, "Join": opSignal, // Both send a request to the workers of a running task.
	"Repair": opRetry, // opResume calls it too.
}

func TestEveryOperationIsInTheTable(t *testing.T) {
	names := slices.Collect(maps.Keys(constants(t, "internal/ops", func(_, typ string) bool { return typ == "Action" })))
	for method := range reflect.TypeFor[ops.Controller]().Methods() {
		names = append(names, method.Name)
	}
	for _, name := range names {
		if !slices.Contains(operations, coveredOperations[name]) {
			t.Errorf("the operation %s is not in the table: give it rules, and add it to coveredOperations", name)
		}
	}
}

// coveredStates assigns each of the product's states to the state of the table whose rules it follows.
var coveredStates = map[string]state{
	"waiting": waiting, "held": held, "assigned": running, "cancelling": running,
	"done": done, "skipped": skipped, "failed": failed,
	"timed_out": failed, "cancelled": failed, "dead": failed, "lost": failed, "expired": failed,
	"unreadable": waiting, // The server denies access to the spec.
}

func TestEveryStateIsInTheTable(t *testing.T) {
	all := constants(t, "task", func(_, typ string) bool { return typ == "Status" })
	maps.Copy(all, constants(t, "submit", func(name, _ string) bool { return strings.HasPrefix(name, "State") }))
	delete(all, "StateRunning") // These two are filters of a listing.
	delete(all, "StateRetried")
	for name, value := range all {
		if !slices.Contains(states, coveredStates[value]) {
			t.Errorf("the state %s is not in the table: give it rules, and add it to coveredStates", name)
		}
	}
}

// constants returns the selected constants of a package by name, each with its value if that is a string literal.
func constants(t *testing.T, dir string, selects func(name, typ string) bool) map[string]string {
	t.Helper()
	found := make(map[string]string)
	for _, path := range must(filepath.Glob(filepath.Join(root, dir, "*.go"))) {
		for _, decl := range must(parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)).Decls {
			group, ok := decl.(*ast.GenDecl)
			if !ok || group.Tok != token.CONST || strings.HasSuffix(path, "_test.go") {
				continue
			}
			for _, spec := range group.Specs {
				if name, typ, value := readConstant(spec.(*ast.ValueSpec)); selects(name, typ) {
					found[name] = value
				}
			}
		}
	}
	if len(found) == 0 {
		t.Fatalf("%s declares none of the expected constants", dir)
	}
	return found
}

func readConstant(spec *ast.ValueSpec) (name, typ, value string) {
	if ident, ok := spec.Type.(*ast.Ident); ok {
		typ = ident.Name
	}
	if len(spec.Values) > 0 {
		if literal, ok := spec.Values[0].(*ast.BasicLit); ok {
			value, _ = strconv.Unquote(literal.Value)
		}
	}
	return spec.Names[0].Name, typ, value
}
