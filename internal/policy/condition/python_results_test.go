package condition

import (
	"strings"
	"testing"
)

func TestConditionsReadPythonResultsWithoutTags(t *testing.T) {
	tagged := func(value string) string {
		return `{"$mwqueue":1,"value":` + value + `,"type":["class","shop.Row",null],"strict":true}`
	}
	tests := []struct {
		name       string
		result     string
		conditions []string // All are true. J stands for the decoded result.
	}{
		{"dataclass", tagged(`{"name":"users","type":"table"}`), []string{
			`J.name == "users"`, `J?.name == "users"`, `J.type == "table"`, `"name" in J`, `len(J) == 2`,
			`J.value.name == "users"`, `J["value"]?.type == "table"`,
		}},
		{"enum", tagged(`"full"`), []string{`J == "full"`, `steps.a.result == '"full"'`, `J.value == "full"`}},
		{"integer enum", tagged(`9007199254740993`), []string{`int(steps.a.result) > 9007199254740992`}},
		{"tuple", tagged(`[1,2]`), []string{`J[1] == 2`, `len(J.value) == 2`}},
		{"field named value", tagged(`{"value":5,"unit":"kg"}`), []string{
			`J.value == 5`, `J.unit == "kg"`, `J.value.value == 5`, `J.value.unit == "kg"`,
		}},
		{"object in a field named value", tagged(`{"value":{"cents":5}}`), []string{
			`J.value.cents == 5`, `J.value.value.cents == 5`,
		}},
		{"items of a fan-out", "[" + tagged(`{"n":1}`) + "," + tagged(`{"n":2}`) + "]", []string{
			`len(J) == 2`, `J[1].n == 2`, `J[1].value.n == 2`,
		}},
		{"plain JSON", `{"value":{"n":1},"type":null}`, []string{`J.value.n == 1`, `len(J) == 2`}},
	}
	for _, tt := range tests {
		for _, text := range tt.conditions {
			for version := 1; version <= 2; version++ {
				c, err := CompileVersion(strings.ReplaceAll(text, "J", "fromJSON(steps.a.result)"), version)
				if err != nil {
					t.Fatalf("%s: %v", text, err)
				}
				isTrue, warning, err := c.Evaluate(Facts{Steps: map[string]Step{"a": {"done", tt.result}}})
				if !isTrue || warning != "" || err != nil {
					t.Errorf("%s, version %d: %s = %t, %q, %v; want true", tt.name, version, text, isTrue, warning, err)
				}
			}
		}
	}
}
