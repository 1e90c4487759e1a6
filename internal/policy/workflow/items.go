package workflow

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mwqueue/mw/internal/syntax/lazyregexp"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// Items splits a task's result into the values of a fan-out. A JSON array has one item per entry, and
// JSON's null has none. Any other result has one item per line that is not blank, unless it is a formatted JSON object.
func Items(result []byte) (items []json.RawMessage, err error) {
	text := trimResult(result)
	switch {
	case !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0:
		return nil, errors.New("it is not UTF-8 text")
	case string(text) == "null": // Go encodes a nil slice this way
		return nil, nil
	case isList(text):
		// A truncated list must not run as a list of lines.
		if err := json.Unmarshal(text, new([0]json.RawMessage)); err != nil {
			return nil, fmt.Errorf("it starts with [ but is not a JSON array: %w; write a complete array, with text items as JSON strings", err)
		}
		return entriesOf(text)
	case startsWithFormattedObject(text):
		return nil, errors.New("it has a JSON object that spans several lines; write a JSON array, or one object per line as with jq -c")
	}
	for line := range bytes.Lines(bytes.TrimPrefix(result, byteOrderMark)) {
		if len(items) > maxItems {
			break
		}
		if len(bytes.TrimSpace(line)) > 0 {
			item, _ := json.Marshal(string(bytes.TrimRight(line, "\r\n"))) // a string always has an encoding
			items = append(items, item)
		}
	}
	return withinLimit(items)
}

var byteOrderMark = []byte("\ufeff")

func trimResult(result []byte) []byte {
	return bytes.TrimSpace(bytes.TrimPrefix(result, byteOrderMark))
}

// isList reports whether a trimmed result must be one JSON array. A result that starts with [ is a list of lines
// only if it cannot be a damaged array: it has several lines that are all complete arrays, or its brackets enclose names.
func isList(text []byte) bool {
	if !bytes.HasPrefix(text, []byte("[")) {
		return false
	}
	allArrays, allText := bytes.Contains(text, []byte("\n")), true
	for line := range bytes.Lines(text) {
		line = bytes.TrimSpace(line)
		if len(line) == 0 {
			continue
		}
		allArrays = allArrays && line[0] == '[' && json.Valid(line)
		allText = allText && (line[0] != '[' || startsWithName(line))
		if !allArrays && !allText {
			return true
		}
	}
	return false
}

// bracketedName matches brackets without a list's punctuation that are followed by more text.
var bracketedName = lazyregexp.New(`^(\[[^\[\]{}"',]+\])\s*[^\s,\]]`)

// startsWithName reports whether a line is text such as [dbo].[users] or [::1]:80.
func startsWithName(line []byte) bool {
	found := bracketedName().FindSubmatch(line)
	return found != nil && !json.Valid(found[1])
}

// entriesOf splits a valid JSON array.
func entriesOf(list []byte) (items []json.RawMessage, err error) {
	in := json.NewDecoder(bytes.NewReader(list))
	for _, err = in.Token(); err == nil && in.More() && len(items) <= maxItems; {
		items = append(items, nil)
		err = in.Decode(&items[len(items)-1])
	}
	if err != nil {
		return nil, err
	}
	return withinLimit(items)
}

// maxItems limits the memory that a fan-out takes on the master.
const maxItems = 1_000_000

func withinLimit(items []json.RawMessage) ([]json.RawMessage, error) {
	if len(items) > maxItems {
		return nil, fmt.Errorf("it has more than %d items; put several into one item", maxItems)
	}
	return items, nil
}

// FirstElement is the number of the first element of a fan-out. It matches "mw each".
const FirstElement = 1

// Pack returns the array that has one element per item, and the data of its values znodes.
func Pack(items []json.RawMessage) (shape task.Array, blocks [][]byte, err error) {
	var values array.Values
	for _, item := range items {
		if err := values.Add(item); err != nil {
			return shape, nil, err
		}
	}
	shape.First, shape.Count = FirstElement, len(items)
	blocks, shape.Values = values.Blocks()
	return shape, blocks, nil
}

// WithArray returns the spec of a fan-out with its array replaced. A nil array restores the spec that
// was submitted.
func WithArray(spec task.Spec, shape *task.Array) task.Spec {
	derived := spec
	derived.Requires = nil
	old := derived.WithRequires().Requires
	spec.Requires = slices.DeleteFunc(slices.Clone(spec.Requires), func(word string) bool { return slices.Contains(old, word) })
	spec.Array = shape
	return spec.WithRequires()
}

// SameItems reports whether two lists have the same items, in any order and with any JSON spacing. An empty list
// matches nothing, because it may stand for a result that is unavailable.
func SameItems(first, second []json.RawMessage) bool {
	sorted := func(items []json.RawMessage) (texts []string) {
		var text bytes.Buffer
		for _, item := range items {
			text.Reset()
			json.Compact(&text, item) // an item is valid JSON
			texts = append(texts, text.String())
		}
		slices.Sort(texts)
		return texts
	}
	return len(first) > 0 && slices.Equal(sorted(first), sorted(second))
}

// fieldPlaceholder matches a placeholder such as {name} or {name/}, with a preceding dollar sign if any.
var fieldPlaceholder = lazyregexp.New(`(\$?)\{([\pL_][\pL\pN_-]*)(?:/\.|//|/|\.)?\}`)

// ItemFields returns the fields that a command expects in each item. A command without named
// placeholders expects one unnamed field.
func ItemFields(spec task.Spec) (fields []string) {
	for _, text := range append([]string{spec.Shell}, spec.Argv...) {
		for _, found := range fieldPlaceholder().FindAllStringSubmatch(text, -1) {
			if found[1] == "" && !slices.Contains(fields, found[2]) {
				fields = append(fields, found[2])
			}
		}
	}
	if len(fields) == 0 {
		return []string{""}
	}
	return fields
}

// wholeItem matches the placeholders that expand to a whole item, such as {} and {/}.
var wholeItem = lazyregexp.New(`\{1?(?:/\.|//|/|\.)?\}`)

func usesWholeItem(spec task.Spec) bool {
	return slices.ContainsFunc(append([]string{spec.Shell}, spec.Argv...), wholeItem().MatchString)
}

// CheckItems returns an error if a command would run with an unexpanded placeholder. A command that uses
// {} may contain other words in braces, such as an awk program, unless the items are objects.
func CheckItems(spec task.Spec, items []json.RawMessage) error {
	if spec.Handler != "" {
		return nil
	}
	if err := checkFieldOrder(spec, items); err != nil {
		return err
	}
	fields, usesWhole := ItemFields(spec), usesWholeItem(spec)
	for i, item := range items {
		names, _, err := array.Columns(item)
		isObject := item[0] == '{'
		switch {
		case err != nil:
			return fmt.Errorf("item %d: %w", i+FirstElement, err)
		case len(names) == 0:
			return fmt.Errorf("item %d is empty", i+FirstElement)
		case fields[0] == "" || usesWhole && !isObject:
			continue
		case !isObject:
			return fmt.Errorf("the command uses {%s}, but item %d is not a JSON object; write objects to the result, use {} for the item, "+
				"or write { %[1]s } if that is not a placeholder", fields[0], i+FirstElement)
		}
		for _, field := range fields {
			if !slices.Contains(names, field) {
				return fmt.Errorf("the command uses {%s}, but item %d has no such field", field, i+FirstElement)
			}
		}
	}
	return nil
}

// BindItem is the command that makes the item the arguments of a shell script.
const BindItem = "set -- {}; "

// positionPlaceholder matches the placeholders that select fields by position, such as {} and {2/}.
var positionPlaceholder = lazyregexp.New(`\{\}|(?:^|[^$])\{\d*(?:/\.|//|/|\.)?\}`)

var argumentList = lazyregexp.New(`(?i)argv|argparse|commandArgs`)

// MentionsArguments reports whether a program has one of the usual names for its arguments. The answer may cause a
// warning or an error, but must not change what the program receives.
func MentionsArguments(program string) bool { return argumentList().MatchString(program) }

// ignoresArguments reports whether a command runs a script file, as option.ApplyScript builds it, that reads its item
// from variables only.
func ignoresArguments(spec task.Spec) bool {
	last := len(spec.Argv) - 1
	if last < 4 || !strings.Contains(spec.Argv[2], ` "$f" "$@"`) || spec.Argv[last] != "{}" {
		return false
	}
	script := cmp.Or(strings.Join(spec.Argv[4:last], ""), string(spec.Stdin))
	return shellsyntax.MentionsItem(script) && !MentionsArguments(script)
}

const shellProgram = `(?:\S*/)?(?:sh|bash|dash|ash|ksh|ksh93|mksh|zsh)`

var (
	// shellWithCode matches the first two words of a command such as sh -c CODE.
	shellWithCode = lazyregexp.New(`^` + shellProgram + ` -[a-z]*c$`)
	// shellWithFile matches the end of the wrapper of "mw submit --script", without single quotes, if the script is for a shell.
	shellWithFile = lazyregexp.New(`\nexec (?:(?:\S*/)?env )?` + shellProgram + `(?: -[a-z]+)* "\$f" "\$@"$`)
	shellName     = lazyregexp.New(`\$\{?0`)
)

// mayReadArguments reports whether shell code reads its arguments, or may leave that to a file that it sources.
func mayReadArguments(code string) bool {
	usesVariables := shellsyntax.MentionsItem(code) || slices.Contains(shellsyntax.Identifiers(code), "MW_INDEX")
	return shellsyntax.ReadsArguments(code) || shellsyntax.PassesArguments(code) && !usesVariables
}

// withoutUnreadArguments returns a spec's Argv, without the arguments of shell code that never reads them.
func withoutUnreadArguments(spec task.Spec) []string {
	const name = 3 // the position of $0 in sh -c CODE NAME ARGUMENT…
	argv := spec.Argv
	if len(argv) <= name || !shellWithCode().MatchString(argv[0]+" "+argv[1]) {
		return argv
	}
	code := argv[2]
	if len(spec.Stdin) > 0 && shellWithFile().MatchString(strings.ReplaceAll(code, "'", "")) {
		code = string(spec.Stdin)
	}
	switch {
	case mayReadArguments(code) || MentionsArguments(code):
		return argv
	case shellName().MatchString(code):
		return argv[:name+1]
	}
	return argv[:name]
}

// UsesPositions reports whether a command may depend on the order of an object's fields.
func UsesPositions(spec task.Spec) bool {
	if ignoresArguments(spec) {
		spec.Argv = nil
	}
	spec.Argv = withoutUnreadArguments(spec)
	if before, script, isBound := strings.Cut(spec.Shell, BindItem); isBound && !mayReadArguments(script) {
		spec.Shell = before + script
	}
	return slices.ContainsFunc(placeholderTexts(spec), positionPlaceholder().MatchString)
}

// placeholderTexts returns the parts of a spec in which a worker expands placeholders.
func placeholderTexts(spec task.Spec) []string {
	texts := append([]string{spec.Shell}, spec.Argv...)
	if spec.Inputs != nil {
		texts = append(texts, spec.Inputs.ElementPaths...)
	}
	return texts
}

// numberedPlaceholder matches the placeholders that need a field at a certain position, such as {2}.
var numberedPlaceholder = lazyregexp.New(`(?:^|[^$])\{-?\d+(?:/\.|//|/|\.)?\}`)

// checkFieldOrder returns an error if a position would stand for different fields in different objects. An object
// may omit the last fields, which are then optional arguments, unless the command has a numbered placeholder.
func checkFieldOrder(spec task.Spec, items []json.RawMessage) error {
	isObject := func(item json.RawMessage) bool { return item[0] == '{' }
	longest := slices.IndexFunc(items, isObject)
	if longest < 0 || !UsesPositions(spec) {
		return nil
	}
	needsAll := slices.ContainsFunc(placeholderTexts(spec), numberedPlaceholder().MatchString)
	want, _, _ := array.Columns(items[longest]) // CheckItems reports an invalid item.
	for i, item := range items {
		if !isObject(item) {
			continue
		}
		names, _, _ := array.Columns(item)
		shared := min(len(names), len(want))
		if !slices.Equal(names[:shared], want[:shared]) || needsAll && len(names) != len(want) {
			return fmt.Errorf("the command receives fields by position, but item %d has the fields %.100s and item %d has %.100s; "+
				"read them by name instead, from MW_FIELD_name or MW_ITEM_JSON in a script",
				longest+FirstElement, strings.Join(want, ", "), i+FirstElement, strings.Join(names, ", "))
		}
		if len(names) > len(want) {
			longest, want = i, names
		}
	}
	return nil
}
