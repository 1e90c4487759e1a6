package option

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// A ParamExpander replaces $(mw.params.NAME) in the fields of a workflow, before they are parsed. Each step has its
// own [ParamExpander.Inserter]. The caller checks Err after each step.
type ParamExpander struct {
	Params map[string]string

	Err error // the first invalid reference

	inserted      map[string]bool
	insertedBytes int
}

// maxInsertedBytes limits the total size of the inserted values. Without it, a small request could expand to
// gigabytes in a master.
const maxInsertedBytes = 32 << 20

// Inserted returns the parameters whose values have been copied into a field; see task.Workflow.Inserted.
func (x *ParamExpander) Inserted() []string { return slices.Sorted(maps.Keys(x.inserted)) }

func (x *ParamExpander) noteInserted(name string) {
	if x.inserted == nil {
		x.inserted = make(map[string]bool)
	}
	x.inserted[name] = true
}

func (x *ParamExpander) fail(format string, args ...any) {
	if x.Err == nil {
		x.Err = fmt.Errorf(format, args...)
	}
}

// itemFields lists the fields in which each element of an array can have its own value.
var itemFields = []string{"run", "env", "dir", "stdin", "input", "outputs"}

// An Inserter inserts the parameters into the fields of one step or workflow. It leaves the references
// to the item for the workers. An inserted value is never read again.
type Inserter struct {
	ItemIn []string // see task.Spec.ItemIn

	x       *ParamExpander
	isArray bool
}

// Inserter returns an Inserter that reports its errors in x.Err.
func (x *ParamExpander) Inserter(isArray bool) *Inserter { return &Inserter{x: x, isArray: isArray} }

// variableReference matches $NAME and ${NAME}, which only a shell expands.
var variableReference = lazyregexp.New(`\$([A-Za-z_]\w*)|\$\{([A-Za-z_]\w*)\}`)

// Text expands a field that has one text.
func (in *Inserter) Text(field, text string) string {
	switch field {
	case "on-failure", "on-success":
		return text
	case "if":
		if strings.Contains(text, "$(mw.") {
			in.x.fail("if: a condition cannot contain $(mw.…): write params.NAME, as in int(params.NAME) > 0")
		}
		return text
	case "key", "unique":
		for _, found := range variableReference().FindAllStringSubmatch(text, -1) {
			if _, isParam := in.x.Params[found[1]+found[2]]; isParam {
				in.x.fail("%s: mw does not expand $NAME: write $(mw.params.NAME)", field)
			}
		}
	}
	return in.expand(field, field, text)
}

// List expands a field that has several texts.
func (in *Inserter) List(field string, texts []string) []string {
	expanded := slices.Clone(texts)
	for i, text := range texts {
		expanded[i] = in.expand(field, field+"."+strconv.Itoa(i), text)
	}
	return expanded
}

// Pair expands one entry of a map. Its name cannot refer to the item.
func (in *Inserter) Pair(field, name, value string) (string, string) {
	name = in.expand("a name in "+field, "", name)
	return name, in.expand(field, field+"."+name, value)
}

// JSON expands the strings in a handler's argument or in an item.
func (in *Inserter) JSON(field string, value json.RawMessage) json.RawMessage {
	if len(value) == 0 {
		return value
	}
	var all [][]notation.Piece
	notation.MapStrings(value, func(text string) string {
		all = append(all, in.bind(field, text))
		return text
	})
	hasItem := slices.ContainsFunc(all, func(pieces []notation.Piece) bool { return len(pieces) > 1 })
	if hasItem {
		in.note(field)
	}
	return notation.MapStrings(value, func(string) string {
		pieces := all[0]
		all = all[1:]
		if hasItem {
			return notation.JoinReferences(pieces)
		}
		return pieces[0].Text
	})
}

func (in *Inserter) expand(field, place, text string) string {
	pieces := in.bind(field, text)
	if len(pieces) == 1 {
		return pieces[0].Text
	}
	in.note(place)
	return notation.JoinReferences(pieces)
}

// note keeps ItemIn sorted, so that all front ends build the same spec.
func (in *Inserter) note(place string) {
	if i, found := slices.BinarySearch(in.ItemIn, place); !found {
		in.ItemIn = slices.Insert(in.ItemIn, i, place)
	}
}

// bind splits a text at its references to the item, with the parameters' values as literal text. It returns at least
// one piece.
func (in *Inserter) bind(field, text string) (bound []notation.Piece) {
	pieces, err := notation.SplitReferences(text)
	if err != nil {
		in.x.fail("%s: %w", field, err)
	}
	var literal strings.Builder
	for _, p := range pieces {
		literal.WriteString(p.Text)
		switch name, isParam := strings.CutPrefix(p.Reference, "params."); {
		case p.Reference == "":
		case isParam:
			literal.WriteString(in.valueOf(field, name))
		case !slices.Contains(itemFields, field):
			in.x.fail("%s cannot contain $(mw.%s), because only %s can differ between elements", field, p.Reference, strings.Join(itemFields, ", "))
		case !in.isArray:
			in.x.fail("%s: $(mw.%s) needs each, each-from or array", field, p.Reference)
		default:
			bound = append(bound, notation.Piece{Text: literal.String(), Reference: p.Reference})
			literal.Reset()
		}
	}
	return append(bound, notation.Piece{Text: literal.String()})
}

func (in *Inserter) valueOf(field, name string) string {
	x := in.x
	value, isKnown := x.Params[name]
	x.insertedBytes += len(value)
	switch {
	case !isKnown:
		x.fail("%s: there is no parameter %.60q: declare it under params, or write $$(mw.params.%.60[2]s) for the text itself", field, name)
	case x.insertedBytes > maxInsertedBytes:
		x.fail("%s: the inserted parameters take more than %d MiB: pass large values in a file", field, maxInsertedBytes>>20)
		return ""
	case field == "outputs":
		value = notation.QuoteGlob(value)
	}
	x.noteInserted(name)
	return value
}
