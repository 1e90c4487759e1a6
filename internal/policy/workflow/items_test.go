package workflow

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestOnlyTheFormatDecidesAboutItems(t *testing.T) {
	for _, tt := range []struct{ format, result, want string }{
		{"lines", "\ufeffa b\r\n\r\n c\n", `["a b" " c"]`},
		{"lines", "[1,2]\n", `["[1,2]"]`},
		{"lines", "null\n{\n", `["null" "{"]`},
		{"lines", "", `[]`},
		{"", "", `[]`},
		{"", "a\nnull\n[1]\n", `["a" "null" "[1]"]`},
		{"", "[dbo].[users]\n", `["[dbo].[users]"]`},
		{"", "[2027-01-05]\n", `["[2027-01-05]"]`},
		{"", "[1,2]\n[3,4]\n", `["[1,2]" "[3,4]"]`},
		{"", "{\"a\":1}\n", `["{\"a\":1}"]`},
		{"", "7\n", `["7"]`},
		{"", "[]\n", "an error"},
		{"", "[1]", "an error"},
		{"", "\ufeff [\"a\",\"b\"]\r\n", "an error"},
		{"", "[\r\n  1,\r\n  2\r\n]\r\n", "an error"},
		{"", "[1,\n2]", "an error"},
		{"", "[\n  \"a\",\n", "an error"},
		{"", "[\"a\",\"b", "an error"},
		{"", "['a', 'b']\n", "an error"},
		{"", "{\n  \"a\": 1\n}\n", "an error"},
		{"", "null\n", "an error"},
		{"lines", "\xff", "an error"},
		{"json", "\ufeff[1,\r\n{\"a\":null}]\r\n", `[1 {"a":null}]`},
		{"json", "[]", `[]`},
		{"json", "", "an error"},
		{"json", "null", "an error"},
		{"json", "[1]\n[2]", "an error"},
		{"json", "[1,", "an error"},
		{"jsonl", "\ufeff[1]\r\n\n{}\n\"a\"", `[[1] {} "a"]`},
		{"jsonl", "", `[]`},
		{"jsonl", "{}\n{\"a\":", "an error"},
	} {
		items, err := ItemsFor(task.Spec{Version: 2, Shell: "echo {a} $MW_FIELD_a", ItemFormat: tt.format}, []byte(tt.result))
		got := fmt.Sprintf("%s", items)
		if err != nil {
			got = "an error"
		}
		if got != tt.want {
			t.Errorf("%s, %q: got %s (%v), want %s", tt.format, tt.result, got, err, tt.want)
		}
	}
}

func FuzzItemsAreJSON(f *testing.F) {
	f.Add("[1]\n{}\n")
	f.Fuzz(func(t *testing.T, result string) {
		for _, format := range []string{"", "lines", "json", "jsonl"} {
			items, _ := ItemsFor(task.Spec{Version: 2, ItemFormat: format}, []byte(result))
			for _, item := range items {
				if !json.Valid(item) {
					t.Errorf("%s: the item %q is not JSON", format, item)
				}
			}
		}
	})
}
