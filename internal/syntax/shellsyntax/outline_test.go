package shellsyntax

import (
	"reflect"
	"testing"
)

func TestOutline(t *testing.T) {
	for script, want := range map[string]Outline{
		`A=b ./load "$x" > "$MW_RESULT" 2>&1`: {Programs: []string{"./load"}, Files: []string{`"$MW_RESULT"`}, IsOneCommand: true},
		"cat <<END >> log\na > b\nEND":        {Programs: []string{"cat"}, Files: []string{"log"}, IsOneCommand: true},
		`echo "$(cat < a)"`:                   {Programs: []string{"echo", "cat"}, Files: []string{"a"}},
		"false | cat":                         {Programs: []string{"false", "cat"}},
		"false\ntrue":                         {Programs: []string{"false", "true"}},
		". ./lines":                           {Programs: []string{"."}},
		"$PROGRAM a":                          {Programs: []string{""}},
	} {
		if got, ok := OutlineOf(script); !ok || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, %t, want %+v", script, got, ok, want)
		}
	}
	if _, ok := OutlineOf(`echo "`); ok {
		t.Error("a script with an open quote has an outline")
	}
}
