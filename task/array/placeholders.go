package array

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/task"
)

// Fill returns the spec that runs one element of an array. value is the element's value; if it is
// nil, the element's number is used instead. Fill expands these placeholders in the command:
//
//	{}    the value                        a/b.txt
//	{.}   without its extension            a/b
//	{/}   its base name                    b.txt
//	{//}  its directory                    a
//	{/.}  its base name without extension  b
//	{#}   the element's position plus 1
//
// If the value is a list or an object, {1} or {name} expands to one field, and accepts the same
// modifiers, as in {name/}. {} then expands to all fields, one argument each. Unknown placeholders
// are left unchanged.
//
// Shell commands receive values through environment variables, so the shell does not interpret
// them. Fill returns an error where that is not enough, as for a value in $(( … )) that is not an
// integer, and for a placeholder whose quoting it cannot determine.
//
// A command receives the element's number in MW_INDEX, and its value in MW_ITEM, MW_ITEM_JSON and, for each
// field of an object, MW_FIELD_name, unless the spec sets such a variable itself. A handler without a payload
// receives the value as its payload. Fill returns an error if a shell would read a missing field as empty text.
//
// With [task.Inputs].Transfer, the placeholders and variables name the uploaded copy of the value.
//
// A spec of version 2 has no placeholders. It receives the same variables, and the value in [task.Spec].ItemIn.
func Fill(s task.Spec, position int, value json.RawMessage) (task.Spec, error) {
	if s.Array == nil {
		return s, nil
	}
	number := strconv.Itoa(s.Array.Number(position))
	if len(value) == 0 {
		value = json.RawMessage(number)
	}
	if s.Version >= 2 {
		var err error
		if s, err = fillReferences(s, number, value); err != nil {
			return s, fmt.Errorf("array: element %s: %w", number, err)
		}
		if s.Handler == "" {
			return s, nil
		}
	}
	if s.Handler != "" {
		var err error
		if slices.Contains(s.Requires, records.PayloadListCapability) {
			s.Payload, err = records.SelectPayloads(s.Payload, value)
		} else if len(s.Payload) == 0 {
			s.Payload = value
		}
		return s, err
	}
	parts, err := fieldsOf(value)
	if err == nil && s.Inputs != nil && s.Inputs.Transfer {
		value, parts = transferred(value, parts)
	}
	if err != nil {
		return s, fmt.Errorf("array: value of element %s: %w", number, err)
	}
	f := expander{fields: parts, sequence: strconv.Itoa(position + 1), env: map[string]string{"MW_INDEX": number}}
	argv := s.Argv
	if len(s.Argv) > 0 {
		s.Argv = f.expandArgv(s.Argv)
	}
	if len(s.Outputs) > 0 {
		s.Outputs = f.expandPatterns(s.Outputs)
	}
	if s.Shell, err = f.expandShell(s.Shell); err != nil {
		return s, fmt.Errorf("array: element %s: %w", number, err)
	}
	env := make(map[string]string)
	addItemVariables(env, value, parts)
	maps.Copy(env, s.Env)
	maps.Copy(env, f.env)
	s.Env = env
	required := requiredFields(task.Spec{Shell: s.Shell, Argv: argv, Stdin: s.Stdin, StepOf: s.StepOf})
	if err := checkFields(s, required, value); err != nil {
		return s, fmt.Errorf("array: element %s: %w", number, err)
	}
	return s, nil
}

// A valueField is one field of an element's value, such as one column of a row.
type valueField struct{ name, text string }

// fieldsOf returns the fields of a list or object in order. A scalar has one unnamed field.
func fieldsOf(value json.RawMessage) ([]valueField, error) {
	if isPlainString(value) { // Most values are, and a decoder is slow to create.
		return []valueField{{text: string(value[1 : len(value)-1])}}, nil
	}
	in := json.NewDecoder(bytes.NewReader(value))
	value = bytes.TrimSpace(value)
	if len(value) == 0 || value[0] != '[' && value[0] != '{' {
		text, err := nextText(in)
		return []valueField{{text: text}}, err
	}
	if _, err := in.Token(); err != nil {
		return nil, err
	}
	var parts []valueField
	for in.More() {
		var p valueField
		var err error
		if value[0] == '{' {
			name, err := in.Token()
			if err != nil {
				return nil, err
			}
			p.name, _ = name.(string)
		}
		if p.text, err = nextText(in); err != nil {
			return nil, err
		}
		parts = append(parts, p)
	}
	return parts, nil
}

// isPlainString reports whether a value is a JSON string of printable ASCII characters without escapes.
func isPlainString(value json.RawMessage) bool {
	last := len(value) - 1
	return last > 0 && value[0] == '"' && value[last] == '"' &&
		!slices.ContainsFunc(value[1:last], func(c byte) bool { return c < ' ' || c > '~' || c == '"' || c == '\\' })
}

// transferred returns a value and its fields with each path replaced by the path of its uploaded copy.
func transferred(value json.RawMessage, fields []valueField) (json.RawMessage, []valueField) {
	first := bytes.TrimSpace(value)[0]
	copies, members := make([]valueField, len(fields)), make([]string, len(fields))
	for i, f := range fields {
		copies[i] = valueField{f.name, records.TransferPath(f.text)}
		members[i] = quoteJSON(copies[i].text)
		if first == '{' {
			members[i] = quoteJSON(f.name) + ":" + members[i]
		}
	}
	text := strings.Join(members, ",")
	switch first {
	case '{':
		text = "{" + text + "}"
	case '[':
		text = "[" + text + "]"
	}
	return json.RawMessage(text), copies
}

func quoteJSON(text string) string {
	var b strings.Builder
	out := json.NewEncoder(&b)
	out.SetEscapeHTML(false)
	_ = out.Encode(text) // cannot fail for a string
	return strings.TrimSuffix(b.String(), "\n")
}

// nextText decodes the next JSON value. It returns a string's content, and any other value as JSON.
func nextText(in *json.Decoder) (text string, err error) {
	var raw json.RawMessage
	if err := in.Decode(&raw); err != nil {
		return "", err
	}
	if json.Unmarshal(raw, &text) != nil {
		text = string(raw)
	}
	return text, nil
}

// An expander replaces the placeholders in a command with one element's value.
type expander struct {
	fields   []valueField
	sequence string
	env      map[string]string // variables to add to the command's environment
}

// next splits text around its first placeholder. It returns the text before the placeholder, the
// placeholder's expansion (texts), and the remaining text. ok is false if there is no placeholder.
func (f *expander) next(text string) (before string, texts []string, rest string, ok bool) {
	for i := 0; i < len(text); i++ {
		if text[i] != '{' {
			continue
		}
		length := strings.IndexByte(text[i:], '}')
		if length < 0 {
			break
		}
		if texts, ok := f.lookup(text[i+1 : i+length]); ok {
			return text[:i], texts, text[i+length+1:], true
		}
	}
	return text, nil, "", false
}

// lookup returns the expansion of a placeholder, given the name between its braces.
func (f *expander) lookup(name string) (texts []string, ok bool) {
	if name == "#" {
		return []string{f.sequence}, true
	}
	trim := func(text string) string { return text }
	for _, form := range modifiers {
		if rest, is := strings.CutSuffix(name, form.suffix); is {
			name, trim = rest, form.trim
			break
		}
	}
	for i, part := range f.fields {
		if name == "" || name == part.name || name == strconv.Itoa(i+1) {
			texts = append(texts, trim(part.text))
		}
	}
	return texts, len(texts) > 0
}

var modifiers = []struct {
	suffix string
	trim   func(string) string
}{
	{"//", dirName},
	{"/.", func(text string) string { return trimExt(baseName(text)) }},
	{"/", baseName},
	{".", trimExt},
}

// dirName returns the directory of a path as GNU parallel does, dropping all slashes before the
// base name.
func dirName(text string) string {
	short := strings.TrimRight(text, "/")
	i := strings.LastIndexByte(short, '/')
	switch {
	case i < 0 && (short != "" || text == ""):
		return "."
	case strings.TrimRight(short[:max(i, 0)], "/") == "":
		return "/"
	}
	return strings.TrimRight(short[:i], "/")
}

func baseName(text string) string { return text[strings.LastIndexByte(text, '/')+1:] }

func trimExt(text string) string {
	if i := strings.LastIndexByte(text, '.'); i >= 0 && !strings.Contains(text[i:], "/") {
		return text[:i]
	}
	return text
}

// expandArgv expands the placeholders in a command's arguments. An argument that consists of a
// single placeholder becomes one argument per field.
func (f *expander) expandArgv(words []string) []string {
	var filled []string
	for _, word := range words {
		before, texts, rest, ok := f.next(word)
		if ok && before == "" && rest == "" {
			filled = append(filled, texts...)
			continue
		}
		var b strings.Builder
		for ; ok; before, texts, rest, ok = f.next(rest) {
			b.WriteString(before)
			b.WriteString(strings.Join(texts, " "))
		}
		b.WriteString(before)
		filled = append(filled, b.String())
	}
	return filled
}

// expandPatterns is like expandArgv for file patterns. A wildcard in a value matches only itself.
func (f *expander) expandPatterns(patterns []string) []string {
	quoted := expander{fields: slices.Clone(f.fields), sequence: f.sequence}
	for i, field := range quoted.fields {
		quoted.fields[i].text = notation.QuoteGlob(field.text)
	}
	return quoted.expandArgv(patterns)
}

// expandShell replaces the placeholders in a shell command with references to environment
// variables, quoted to suit their context.
func (f *expander) expandShell(command string) (string, error) {
	pieces, values := f.splitShell(command)
	if len(values) == 0 {
		return command, nil
	}
	template, err := shellsyntax.ParseTemplate(pieces)
	if err != nil {
		return command, err
	}
	names := make([][]string, len(values))
	for i, texts := range values {
		for _, text := range texts {
			if err := template.Places[i].Check(text); err != nil {
				return command, err
			}
			name := "MW_ARG_" + strconv.Itoa(len(f.env))
			f.env[name], names[i] = text, append(names[i], name)
		}
	}
	return template.Expand(names), nil
}

// splitShell returns the text around the placeholders of a shell command, and their expansions. ${name}
// is a shell variable, even if the value has a field of that name.
func (f *expander) splitShell(command string) (pieces []string, values [][]string) {
	done := 0
	for from := 0; ; {
		before, texts, rest, ok := f.next(command[from:])
		if !ok {
			return append(pieces, command[done:]), values
		}
		start, end := from+len(before), len(command)-len(rest)
		if !strings.HasSuffix(before, "$") || command[start:end] == "{}" {
			pieces, values, done = append(pieces, command[done:start]), append(values, texts), end
		}
		from = end
	}
}

// Columns converts an element's value to a table row. The column names are an object's keys, "1",
// "2", … for a list, or "value" for a scalar. An empty value has no columns.
func Columns(value json.RawMessage) (names, cells []string, err error) {
	if len(value) == 0 {
		return nil, nil, nil
	}
	parts, err := fieldsOf(value)
	for i, p := range parts {
		switch {
		case p.name != "":
		case value[0] == '[':
			p.name = strconv.Itoa(i + 1)
		default:
			p.name = "value"
		}
		names, cells = append(names, p.name), append(cells, p.text)
	}
	return names, cells, err
}

// Unfill takes text that an element printed, and replaces the element's value in it with "{}".
// Equivalent error messages from different elements can then be grouped. Unfill replaces each field
// of the value, its uploaded copy and its base name. If value is nil, it replaces the element's number.
func Unfill(text string, a task.Array, position int, value json.RawMessage) string {
	if len(value) == 0 {
		return Blank(text, []string{strconv.Itoa(a.Number(position))})
	}
	parts, _ := fieldsOf(value) // the element has run, so its value is valid
	var words []string
	for _, p := range parts {
		words = append(words, p.text, records.TransferPath(p.text), path.Base(p.text))
	}
	return Blank(text, words)
}

// Blank returns text with each of the given words replaced by "{}". It replaces only whole words.
func Blank(text string, words []string) string {
	words = slices.Clone(words)
	// Longest first, because one word may contain another.
	slices.SortStableFunc(words, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	for _, word := range words {
		text = blankOne(text, word)
	}
	return text
}

func blankOne(text, word string) string {
	// A word made only of these characters would match inside paths and earlier replacements.
	if strings.Trim(word, "{}./") == "" {
		return text
	}
	var b strings.Builder
	from := 0
	for {
		i := strings.Index(text[from:], word)
		if i < 0 {
			return b.String() + text[from:]
		}
		first, end := from+i, from+i+len(word)
		before, _ := utf8.DecodeLastRuneInString(text[:first])
		after, _ := utf8.DecodeRuneInString(text[end:])
		b.WriteString(text[from:first])
		if inWord(before) || inWord(after) {
			b.WriteString(word)
		} else {
			b.WriteString("{}")
		}
		from = end
	}
}

func inWord(r rune) bool { return r != utf8.RuneError && (unicode.IsLetter(r) || unicode.IsDigit(r)) }
