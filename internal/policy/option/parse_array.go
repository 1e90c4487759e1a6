package option

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/policy/values"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// Elements holds the data that an array stores beside its spec. It has the fields of submit.Elements.
type Elements struct {
	Values [][]byte
	Chosen []array.Range
}

// ParseArray applies the options of the group [Arrays] to the result of [Parse].
func ParseArray(in Input, spec *task.Spec) (e Elements, err error) {
	if err := CheckArray(in); err != nil {
		return e, err
	}
	if spec.Version >= 2 {
		return parseItems(in, spec)
	}
	var shape task.Array
	var columns []string
	switch {
	case in.has("each-from"): // A fan-out must be valid as an array, but the master sets the real array.
		LimitFanOut(in, spec)
		err = SetArray(spec, task.Array{Count: 1}, workflow.ItemFields(*spec))
		spec.Array = nil
		return e, err
	case in.has("array"):
		if shape, e.Chosen, err = values.ParseNumbers(valueOf[string](in, "array")); err != nil {
			return e, in.errorf("--array: %v", err)
		}
	case in.has("each"):
		items := valueOf[[]json.RawMessage](in, "each")
		if shape, e.Values, err = workflow.Pack(items); err == nil && spec.Handler == "" {
			columns, err = commonColumns(items)
		}
		if errors.Is(err, errFieldsDiffer) && !needsPositions(*spec) {
			columns, err = workflow.ItemFields(*spec), workflow.CheckItems(*spec, items)
		}
		if err != nil {
			return e, err
		}
	default:
		return e, nil
	}
	shape.Together, shape.MaxFails = cmp.Or(valueOf[int](in, "jobs"), shape.Together), valueOf[int](in, "max-fails")
	return e, SetArray(spec, shape, columns)
}

// parseItems implements [ParseArray] for version 2, in which an array does not change its command.
func parseItems(in Input, spec *task.Spec) (e Elements, err error) {
	var shape task.Array
	switch {
	case in.has("each-from"):
		LimitFanOut(in, spec)
		if slices.ContainsFunc(spec.ItemIn, func(place string) bool { return strings.HasPrefix(place, "input.") }) {
			return e, errors.New("input cannot refer to an item of each-from, because the files are uploaded before the items are known")
		}
		asArray := *spec
		asArray.Array = &task.Array{Count: 1}
		return e, asArray.Validate()
	case in.has("array"):
		if shape, e.Chosen, err = values.ParseNumbers(valueOf[string](in, "array")); err != nil {
			return e, in.errorf("--array: %v", err)
		}
	case in.has("each"):
		if shape, e.Values, err = workflow.Pack(valueOf[[]json.RawMessage](in, "each")); err != nil {
			return e, err
		}
	default:
		return e, nil
	}
	shape.Together, shape.MaxFails = cmp.Or(valueOf[int](in, "jobs"), shape.Together), valueOf[int](in, "max-fails")
	spec.Array = &shape
	return e, spec.Validate()
}

// LimitFanOut stores the options "jobs" and "max-fails" in a fan-out.
func LimitFanOut(in Input, spec *task.Spec) {
	spec.EachJobs, spec.EachMaxFails = valueOf[int](in, "jobs"), valueOf[int](in, "max-fails")
}

// CheckArray rejects conflicting options of the group [Arrays].
func CheckArray(in Input) error {
	each := "each"
	if in.Quote {
		each = "values"
	}
	switch isArray := in.has("array") || in.has("each"); {
	case in.has("array") && in.has("each"), isArray && in.has("each-from"):
		return in.errorf("give only one of --array, --%s and --each-from", each)
	case isArray || in.has("each-from"):
	case valueOf[int](in, "jobs") != 0:
		return in.errorf("--jobs requires --array, --%s or --each-from", each)
	case in.has("max-fails") && in.Unmet("max-fails") != Drop:
		return in.errorf("--max-fails requires --array, --%s or --each-from", each)
	}
	return nil
}

// hashInBraces matches a name such as {Run #}. If it is no column, its end would become a comment.
var hashInBraces = lazyregexp.New(`(?m)^[^#\n]*\{[^{}\s][^{}\n]* #[^{}\n]*\}`)

// SetArray makes spec a job array, and fits its command's placeholders to the columns of the values.
func SetArray(spec *task.Spec, shape task.Array, columns []string) (err error) {
	if shape.MaxFails < 0 {
		return fmt.Errorf("max-fails is %d, must be at least 1", shape.MaxFails)
	}
	spec.Array = &shape
	typed := *spec
	switch {
	case spec.Handler != "": // A handler has no placeholders; without a payload, it receives the element's value.
	case len(spec.Argv) > 0:
		spec.Argv, err = values.FitArgv(spec.Argv, columns)
	default:
		spec.Shell, err = FitShell(typed, columns)
		if err != nil && !hashInBraces().MatchString(typed.Shell) {
			spec.Shell, err = FitShell(workflow.WithoutComments(typed), columns)
		}
	}
	if err != nil {
		return cmp.Or(typed.Validate(), err) // An unsupported shell explains more than a syntax error.
	}
	return spec.Validate()
}

// FitShell is like [values.FitShell], but an item variable that the task sets in its environment is no placeholder.
func FitShell(spec task.Spec, columns []string) (string, error) {
	line, err := values.FitShell(spec.Shell, columns)
	if err != nil || !shellsyntax.MentionsItem(line) || len(shellsyntax.ItemVariables(line, spec.Env)) > 0 {
		return line, err
	}
	// The item is appended if it would be appended to the same line with other variables.
	renamed, err := values.FitShell(strings.ReplaceAll(spec.Shell, "MW_", "mw_"), columns)
	if err == nil && strings.EqualFold(renamed, line+" {}") {
		line += " {}"
	}
	return line, nil
}

// needsPositions reports whether a command, with any appended item, receives the fields of its item by position.
func needsPositions(spec task.Spec) bool {
	err := SetArray(&spec, task.Array{Count: 1}, workflow.ItemFields(spec))
	return err != nil || workflow.UsesPositions(workflow.WithoutComments(spec))
}

var errFieldsDiffer = errors.New("its fields differ from those of the first value; give them in the same order, or read MW_FIELD_name or MW_ITEM_JSON in a script")

// commonColumns returns the columns that all values of a command must share.
func commonColumns(items []json.RawMessage) (columns []string, _ error) {
	for i, value := range items {
		names, cells, err := array.Columns(value)
		if value[0] != '{' { // Only the fields of an object have names.
			names = make([]string, len(cells))
		}
		switch {
		case string(value) == "null":
			err = errors.New(`a command cannot receive null; write "" for an empty argument`)
		case i == 0:
			columns = names
		case err == nil && !slices.Equal(names, columns):
			err = errFieldsDiffer
		}
		if err != nil {
			return nil, fmt.Errorf("value %d: %w", i+1, err)
		}
	}
	return columns, nil
}
