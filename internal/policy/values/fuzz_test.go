package values

import (
	"bytes"
	"encoding/binary"
	"encoding/csv"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

// FuzzFiles checks that any input yields an error or well-formed rows.
func FuzzFiles(f *testing.F) {
	for _, seed := range []string{"", sample, "sep=;\na;b\n1;2", `{"a":1}` + "\n" + `{"a":"x"}`, "\xff\xfea\x00\n\x00", "a,\"b\nc\",\n\"", "\ufeffa\r\rb", "[1]", "a\n\"\"\x00"} {
		f.Add([]byte(seed), false)
	}
	f.Fuzz(func(t *testing.T, data []byte, null bool) {
		for _, read := range []func() (*Table, error){
			func() (*Table, error) { return ReadRows("f", bytes.NewReader(data)) },
			func() (*Table, error) { return Combine([]Input{{File: "f", Text: bytes.NewReader(data), Null: null}}) },
			func() (*Table, error) {
				return Combine([]Input{{File: "f", Text: bytes.NewReader(data)}, {Values: []string{"a", "b"}}, {File: "g", Text: bytes.NewReader(data), Step: true}})
			},
		} {
			table, err := read()
			if err != nil {
				continue
			}
			for row, err := range table.Rows() {
				if err == nil && (len(row) != len(table.Columns) || !utf8.ValidString(strings.Join(row, ""))) {
					t.Fatalf("row %q of columns %q", row, table.Columns)
				}
			}
		}
	})
}

// FuzzCells checks that the output of encoding/csv is read back unchanged, with every separator and
// encoding.
func FuzzCells(f *testing.F) {
	f.Add("a", "b,c", uint8(0))
	f.Add(" a\"", "\n;\t", uint8(5))
	f.Add("ü", "", uint8(14))
	f.Fuzz(func(t *testing.T, a, b string, form uint8) {
		if strings.ContainsAny(a+b, "\x00\r") || !utf8.ValidString(a) || !utf8.ValidString(b) || a+b == "" || len(a+b) > MaxRow/4 {
			return
		}
		var text bytes.Buffer
		out := csv.NewWriter(&text)
		out.Comma, out.UseCRLF = []rune(",;\t,")[form%4], form&4 != 0
		want := [][]string{{a, b}, {b, a}}
		_ = out.WriteAll(append([][]string{{"x", "y"}}, want...))
		data := text.String()
		for _, value := range []string{a, b} {
			if trimmed := strings.Trim(value, " \t"); trimmed != value && !strings.Contains(data, `"`+strings.ReplaceAll(value, `"`, `""`)) {
				return // encoding/csv does not quote trailing spaces
			}
		}
		if form&8 != 0 {
			data = utf16Text("\ufeff"+data, binary.LittleEndian)
		}
		got, err := collectRows(ReadRows("f", strings.NewReader(data)))
		if err != nil || !slices.EqualFunc(got, want, slices.Equal) {
			t.Fatalf("%q gave %q, %v", data, got, err)
		}
	})
}

// FuzzTyped checks that ParseVar and ParseNumbers either fail or return consistent counts.
func FuzzTyped(f *testing.F) {
	for _, seed := range []string{"a=1-3,x", "1-10:3%2", "a=01-12,\"b,c\"", "1,5,9-12", "a=-5--1", "a=9007199254740992-9007199254740992"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, typed string) {
		if table, err := ParseVar(typed); err == nil {
			if n, known := table.Count(); !known || n < 1 {
				t.Fatalf("%d values, %v", n, known)
			} else if n < 10_000 {
				if rows, err := collectRows(table, nil); err == nil && len(rows) != n {
					t.Fatalf("%d rows, and Count is %d", len(rows), n)
				}
			}
		}
		a, chosen, err := ParseNumbers(typed)
		if err == nil && (a.Count < 1 || a.Chosen != (chosen != nil) || a.Chosen && (chosen[0].First != 0 || chosen[len(chosen)-1].Last != a.Count-1)) {
			t.Fatalf("%+v, chosen %v", a, chosen)
		}
	})
}

// FuzzCommands checks that FitArgv and FitShell are idempotent.
func FuzzCommands(f *testing.F) {
	for _, seed := range []string{"a {} {2/.}", "{lr}{#} {-1//}", "'{' \"$({lr.})\" `a` ${x} # {", "{=", "$(( {1} ))\\", "a <<E\n"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, command string) {
		for _, columns := range [][]string{{"", "", ""}, {"lr", "a/", "lr"}} {
			if words, err := FitArgv([]string{"x", command}, columns); err == nil {
				if again, err := FitArgv(words, columns); err != nil || !slices.Equal(again, words) {
					t.Fatalf("%q, and then %q, %v", words, again, err)
				}
			}
			if line, err := FitShell(command, columns); err == nil {
				if again, err := FitShell(line, columns); err != nil || again != line {
					t.Fatalf("%q, and then %q, %v", line, again, err)
				}
			}
		}
	})
}
