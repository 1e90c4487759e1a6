package master

import "testing"

func TestOnlyOneJSONValueIsASingleValue(t *testing.T) {
	for result, want := range map[string]bool{
		`{"a": 1}`: true, `"a"`: true, "5\n": true,
		"": false, "null\n": false, " [1]": false, "a\nb\n": false, "1\n2\n": false,
	} {
		if got := isSingleValue([]byte(result)); got != want {
			t.Errorf("isSingleValue(%q) = %v, want %v", result, got, want)
		}
	}
}

func TestOnlyAnUnquotedNumberIsANumber(t *testing.T) {
	for value, want := range map[string]bool{"5\n": true, "-1.5e3": true, `"5"`: false, "true": false, "{}": false} {
		if got := isNumber([]byte(value)); got != want {
			t.Errorf("isNumber(%q) = %v, want %v", value, got, want)
		}
	}
}
