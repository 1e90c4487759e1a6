package secret

import (
	"strings"
	"testing"
)

func TestCheckNamesTheVariable(t *testing.T) {
	m := NewTaskMasker(map[string]string{"PW": "postgres", "URL": `a "b"/c&d`, "KEY": "first line\nsecond line\n"})
	for data, variable := range map[string]string{
		"":                    "",
		"*** postgre":         "",
		"postgres_orders":     "PW",
		`{"u":"a \"b\"/c&d"}`: "URL",
		"a+%22b%22%2Fc%26d":   "URL",
		"the second line":     "KEY",
	} {
		err := m.Check("the result", []byte(data))
		switch {
		case variable == "" && err != nil:
			t.Errorf("%q is rejected: %v", data, err)
		case variable == "":
		case err == nil || !strings.HasPrefix(err.Error(), "the result contains the value of the secret $"+variable+","):
			t.Errorf("%q: got %v, want an error that names $%s", data, err, variable)
		case m.Check("the error", []byte(err.Error())) != nil:
			t.Errorf("%q: the error contains a secret: %v", data, err)
		}
	}
	if err := NewTaskMasker(nil).Check("the result", []byte("postgres")); err != nil {
		t.Errorf("without secrets: %v", err)
	}
}
