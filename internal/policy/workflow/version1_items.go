package workflow

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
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
	return linesOf(result)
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
	if checkItems(spec, items) == nil {
		return nil
	}
	return checkItems(WithoutComments(spec), items)
}

// WithoutComments returns a spec whose shell command has no comments, so that a check which has failed can be
// repeated on the code alone. The comments stay if only they refer to the item, as in "date # {}", because such a
// comment keeps the item from being appended.
func WithoutComments(spec task.Spec) task.Spec {
	refersToItem := func(s task.Spec) bool {
		return ItemFields(s)[0] != "" || strings.Contains(s.Shell, BindItem) || UsesPositions(s) || shellsyntax.MentionsItem(s.Shell)
	}
	code := spec
	code.Shell = shellsyntax.WithoutComments(spec.Shell)
	if refersToItem(spec) && !refersToItem(code) {
		return spec
	}
	return code
}

func checkItems(spec task.Spec, items []json.RawMessage) error {
	if spec.Handler != "" {
		return nil
	}
	if _, err := checkFieldOrder(spec, items); err != nil {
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

// positionPlaceholder matches the placeholders that select fields by position, such as {} and {2/}, with a
// preceding dollar sign if any.
var positionPlaceholder = lazyregexp.New(`(\$?)\{(\d*)(?:/\.|//|/|\.)?\}`)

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
	positions, receivesAll := positionsRead(spec)
	return receivesAll || len(positions) > 0
}

// firstArgument matches the start of a shell's reference to its first argument, even if quotes interrupt it.
var firstArgument = lazyregexp.New(`(\$(?:\{'*)?)1\b`)

// placeholderTexts returns the parts of a spec in which a worker expands placeholders, without the arguments
// that a script never reads.
func placeholderTexts(spec task.Spec) []string {
	if ignoresArguments(spec) {
		spec.Argv = nil
	}
	switch before, script, isBound := strings.Cut(spec.Shell, BindItem); {
	case !isBound:
	case !mayReadArguments(script):
		spec.Shell = before + script
	case !mayReadArguments(firstArgument().ReplaceAllString(script, "${1}first")) && !shellsyntax.Mentions(script, "shift"):
		spec.Shell = before + "{1} " + script
	}
	texts := append([]string{spec.Shell}, withoutUnreadArguments(spec)...)
	if spec.Inputs != nil {
		texts = append(texts, spec.Inputs.ElementPaths...)
	}
	return texts
}

// positionsRead returns the zero-based positions that a command's placeholders name, and whether the command also
// receives all fields, as with {}.
func positionsRead(spec task.Spec) (positions []int, receivesAll bool) {
	for _, text := range placeholderTexts(spec) {
		for _, found := range positionPlaceholder().FindAllStringSubmatch(text, -1) {
			n, _ := strconv.Atoi(found[2])
			switch {
			case found[1] == "$" && found[0] != "${}":
			case found[2] == "":
				receivesAll = true
			case n > 0:
				positions = append(positions, n-1)
			}
		}
	}
	return positions, receivesAll
}

// FieldOrderWarning returns a warning if a command receives objects whose later fields differ, or else "".
func FieldOrderWarning(spec task.Spec, items []json.RawMessage) string {
	warning, _ := checkFieldOrder(WithoutComments(spec), items) // [CheckItems] reports the error.
	return warning
}

// checkFieldOrder returns an error if the objects have different fields at a position that the command names. If the
// command receives all fields, the first field must be the same, and no field may have two positions. Other
// differences cause a warning, because the command may not read those fields.
func checkFieldOrder(spec task.Spec, items []json.RawMessage) (warning string, _ error) {
	isObject := func(item json.RawMessage) bool { return item[0] == '{' }
	first := slices.IndexFunc(items, isObject)
	if first < 0 || spec.Handler != "" {
		return "", nil
	}
	positions, receivesAll := positionsRead(spec)
	if receivesAll {
		positions = append(positions, 0)
	}
	if len(positions) == 0 {
		return "", nil
	}
	type field struct {
		name           string
		item, position int
	}
	byName, byPosition := make(map[string]field), make(map[int]field) // the first use of each
	want := fieldNames(items[first])
	for i, item := range items {
		if !isObject(item) {
			continue
		}
		names := fieldNames(item)
		if slices.ContainsFunc(positions, func(p int) bool { return nameAt(names, p) != nameAt(want, p) }) {
			return "", errors.New(fieldsDifferText(items, first, i))
		}
		for p := 0; p < len(names) && receivesAll; p++ {
			if _, seen := byName[names[p]]; !seen {
				byName[names[p]] = field{names[p], i, p}
			}
			if _, seen := byPosition[p]; !seen {
				byPosition[p] = field{names[p], i, p}
			}
			if same := byName[names[p]]; nameAt(names, same.position) != same.name {
				return "", errors.New(fieldsDifferText(items, same.item, i))
			}
			if other := byPosition[p]; other.name != names[p] && warning == "" {
				warning = fieldsDifferText(items, other.item, i)
			}
		}
	}
	return warning, nil
}

func fieldNames(object json.RawMessage) []string {
	names, _, _ := array.Columns(object) // CheckItems reports an invalid item.
	return names
}

// nameAt returns the name at a position, or "" if the object has fewer fields.
func nameAt(names []string, position int) string {
	if position >= len(names) {
		return ""
	}
	return names[position]
}

func fieldsDifferText(items []json.RawMessage, i, k int) string {
	return fmt.Sprintf("the command receives fields by position, but item %d has the fields %.100s and item %d has %.100s; "+
		"read them by name instead, from MW_FIELD_name or MW_ITEM_JSON in a script",
		i+FirstElement, strings.Join(fieldNames(items[i]), ", "), k+FirstElement, strings.Join(fieldNames(items[k]), ", "))
}
