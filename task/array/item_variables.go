package array

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// notInName matches the characters that the name of a shell variable cannot have.
var notInName = lazyregexp.New(`\W`)

// addItemVariables sets the variables that hold an element's value. It omits a variable whose text has a NUL
// byte, or whose name would stand for several fields.
func addItemVariables(env map[string]string, value json.RawMessage, fields []valueField) {
	set := func(name, text string) {
		if !strings.Contains(text, "\x00") {
			env[name] = text
		}
	}
	whole := string(bytes.TrimSpace(value))
	set("MW_ITEM_JSON", whole)
	if whole[0] != '"' {
		set("MW_ITEM", whole)
	} else {
		set("MW_ITEM", fields[0].text)
	}
	if whole[0] != '{' {
		return
	}
	names, uses := make([]string, len(fields)), make(map[string]int, len(fields))
	for i, f := range fields {
		names[i] = notInName().ReplaceAllString(f.name, "_")
		uses[names[i]]++
	}
	for i, f := range fields {
		if names[i] == f.name || uses[names[i]] == 1 {
			set(shellsyntax.FieldPrefix+names[i], f.text)
		}
	}
}
