package taskfile

import (
	"strings"
	"testing"
)

func TestYAMLChangesNoValueSilently(t *testing.T) {
	format := Format{Fields: []Field{{Name: "env", Kind: Pairs}, {Name: "handler", Calls: true}}}
	for _, tt := range []struct{ task, wantError string }{
		{"! grep -q x f", "2:6: YAML reads the leading ! as a tag"},
		{"!grep -q x f", "YAML reads !grep as a tag"},
		{"&a ! grep -q x f", "leading !"},
		{`! "./check"`, "leading !"},
		{"! [ -f x ]", "leading !"},
		{"[tést, ! -f, x]", "leading !"},
		{"\r\n    run:\r\n      ! grep -q x f", "4:7: YAML reads the leading !"},
		{"{run: x, env: {PASSWORD: !abc def}}", "!abc as a tag"},
		{"!!python/str x", "as a tag"},
		{"{run: x, env: {DIR: ~}}", `write "~" in quotes`},
		{"{run: x, env: {MODE: null}}", `write "null" in quotes`},
		{"{handler: h, run: {zip: 01234}}", "01234 is ambiguous"},
		{"{handler: h, run: [08]}", "08 is ambiguous"},
		{"{handler: h, run: +4930123}", "is ambiguous"},
		{"{handler: h, run: 2027_01}", "is ambiguous"},

		{"'! grep -q x f'", ""},
		{"|\n    ! grep -q x f", ""},
		{"test ! -f x && ! false # !", ""},
		{"!!str true", ""},
		{"\n    !!str run: x", ""},
		{"\n    run: x\n    env:\n      HOME:", ""},
		{"{handler: h, run: ['01234', 0, 0.5, -0.5]}", ""},
	} {
		_, err := format.Parse([]byte("tasks:\n  a: " + tt.task + "\n"))
		if (err == nil) != (tt.wantError == "") || err != nil && !strings.Contains(err.Error(), tt.wantError) {
			t.Errorf("%q: error %v, want %q", tt.task, err, tt.wantError)
		}
	}
}
