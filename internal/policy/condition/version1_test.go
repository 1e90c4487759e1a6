package condition

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

func TestEvaluate(t *testing.T) {
	facts := Facts{
		Params: map[string]string{"mode": "full"},
		Steps:  map[string]Step{"count": {"done", "12"}, "load-db": {"failed", `{"rows": 3}`}},
		States: []string{"done", "failed"},
	}
	for text, want := range map[string]string{
		`params.mode == "full" && int(steps.count.result) > 9`: "true <nil>",
		`fromJSON(steps["load-db"].result).rows == 3`:          "true <nil>",
		`"failed" not in states`:                               "false <nil>",
		`states == ["done", "failed"]`:                         "true <nil>",
		`params.mode matches "^f.*l$"`:                         "true <nil>",
		`fromJSON(steps["load-db"].result).missing`:            "has no field",
		`fromJSON(steps.count.result)`:                         "neither true nor false",
		`int(params.mode) > 1`:                                 "invalid operation",
		`params.mode`:                                          "expected bool",
		`params.mode == full`:                                  "unknown name full",
		`params.other == ""`:                                   "no parameter",
		`steps.count.result > 9`:                               "mismatched types",
		`steps.count.result == 12`:                             "mismatched types",
		`steps.count.status == "done"`:                         "no field status",
		`steps.other.state == "done"`:                          "not a dependency",
		`steps.count.state in ["done", "ok"]`:                  "not a state",
		`steps[params.mode].state == "done"`:                   "compare the strings",
		`$env.params.mode == ""`:                               "unknown name",
		`all(states, # == "done")`:                             "not available",
		`1 in 1..9`:                                            "not available",
		`let states = 1; true`:                                 "declare variables",
		`params.mode matches params.mode`:                      "in quotes",
		`params.mode matches "a{999}"`:                         "too large",
		`1 <`:                                                  "unexpected token",
	} {
		if got := outcome(text, facts); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestConditionCannotReadResultOfArray(t *testing.T) {
	err := CheckPlan(&task.Workflow{Plan: []task.Step{
		{Name: "a", Spec: task.Spec{Array: &task.Array{Count: 2}}},
		{Name: "b", Spec: task.Spec{If: `steps.a.result == ""`}, After: []task.StepAfter{{Step: 0}}},
	}})
	if !strings.Contains(fmt.Sprint(err), "step b: if: a is an array") {
		t.Errorf("got %v, want a refusal", err)
	}
}

const sampleResult = `{"n": 5, "text": "5", "id": 9007199254740993, "ok": true, "none": null, "list": [1, 2.5], "in": {"a": "b"}}`

// In these conditions, R stands for the decoded sampleResult.
var outcomes = map[string][]string{
	"true <nil>": {
		`"900" < "1000"`, `"-2" < "-1.5"`, `"1e3" >= "1000"`, `R.n < params.min`, `"apple" < "pear"`, `R.text > ""`, `"" < params.min`,
		`"2027-01-05" < "2027-02-01"`, `"2027-01-05" >= "2027"`, `"2027-01-05T01:00:00+02:00" < "2027-01-05T00:00:00Z"`,
		`R.text == 5`, `R.n == "5"`, `R.n in ["4", "5"]`, `R.ok == "true"`, `R.n != "none"`, `"05" != "5"`, `R.list == [1, 2.5]`,
		`R.id != 9007199254740992`, `R.id - 1 == 9007199254740992`, `R.id % 2 == 1`, `9223372036854775807 + 1 > 0`,
		`R.n / 2 == 2.5`, `2 ** 62 + 1 > 2 ** 62`, `int(R.list[-1]) == 2`, `abs(-R.n) == 5`, `float("0.5") < 1`, `1 < R.n < 9`,
		`R?.gone != "failed"`, `R.gone?.x == nil`, `(R.gone ?? R.lost ?? 1) == 1`, `R.gone == nil`, `nil == R.gone.x`,
		`R.gone in [nil, 1]`, `R.none != "failed"`, `not ("gone" in R && R.gone)`, `R["in"] == {a: "b"}`, `R.ok ? true : R.gone`,
		`split(upper(trim(" a,b ")), ",")[1] == "B"`, `len("é") + len(R.list) == 3`, `params.min[:2] + "x" == "10x"`,
		`params.min not contains "2"`, `R?.gone not startsWith "a"`,
		`scheduled.weekday == "Monday" && scheduled.day == 1 && scheduled.hour == 0`, `scheduled.date == "2027-02-01"`,
		`scheduled != nil && scheduled.time < "2027-02-01T00:00:00Z"`,
	},
	"false <nil>":      {`"900" >= params.min`, `R.text != 5`, `R.gone != nil`, `float("NaN") < 1`},
	"has no field":     {`R.gone != "failed"`, `R["in"].gone not in ["failed"]`, `R.list[2] != 1`, `R.n.x == 1`, `(R.gone ?? R.lost) != 1`},
	"cannot evaluate":  {`trim(" ") < params.min`, `"n/a" >= params.min`, `R.none < 1`, `R.text + 1 == 6`, `R.n % 0 == 1`},
	"is not a weekday": {`scheduled.weekday == "mon"`, `scheduled?.weekday in ["Monday", "sunday"]`},
}

// outcome returns a condition's value and error, or its value and warning.
func outcome(text string, facts Facts) string {
	c, err := Compile(strings.ReplaceAll(text, "R", "fromJSON(steps.a.result)"))
	if err != nil {
		return err.Error()
	}
	isTrue, warning, err := c.Evaluate(facts)
	if warning != "" {
		return fmt.Sprint(isTrue, " with a warning")
	}
	return fmt.Sprint(isTrue, err)
}

func evaluate(text string, scheduled time.Time) string {
	return outcome(text, Facts{
		Params: map[string]string{"min": "1000"}, Steps: map[string]Step{"a": {"done", sampleResult}}, Scheduled: ScheduledAt(scheduled),
	})
}

func TestTextThatIsNotANumberNeverRunsAStep(t *testing.T) {
	for want, texts := range map[string][]string{
		"false with a warning": {
			`E > "0"`, `"0" <= E`, `"N/A" < "1000"`, `E > "0" && int(E) < 5`, `E > "0" || false`, `!(E > "0") && false`,
		},
		"true with a warning": {`E > "0" || E == ""`, `E > "0" && int(E) < 5 || true`, `!(E > "0") || true`, `!(E > "0" && false)`},
		"false <nil>":         {`E != "" && E > "0"`},
		"cannot evaluate": {
			`E < "1000"`, `"N/A" > "1000"`, `!(E > "1000")`, `(E > "0") == false`, `E > "0" ? false : true`,
			`E > "0" || !(E > "1")`, `!(E > "0" && E > "1")`, `!(E > "0") && true`, `R.n > E`,
		},
	} {
		for _, text := range texts {
			if got := evaluate(strings.ReplaceAll(text, "E", `trim(" ")`), time.Time{}); !strings.Contains(got, want) {
				t.Errorf("%s: got %s, want %s", text, got, want)
			}
		}
	}
}

func TestMissingFieldFailsOnlyAStepThatWouldRunBecauseOfIt(t *testing.T) {
	for want, texts := range map[string][]string{
		"false with a warning": {`R.gone == true`, `R["in"].gone in ["a"]`, `R.gone == true && R.n > 0`, `R.gone != 1 && false`},
		"true with a warning":  {`R.gone == true || R.n > 0`, `R.gone != true || R.n > 0`, `R.gone > 0 || R.n > 0`},
		"true <nil>":           {`R.n > 0 || R.gone == true`},
		"has no field": {
			`R.gone != true`, `!(R.gone == true)`, `R.gone == R.lost`, `R.gone == 1 ? false : true`, `R.gone > 0`, `R.gone.x == 1`,
		},
	} {
		for _, text := range texts {
			if got := evaluate(text, time.Time{}); !strings.Contains(got, want) {
				t.Errorf("%s: got %s, want %s", text, got, want)
			}
		}
	}
}

func TestConditionIsRightOrFails(t *testing.T) {
	scheduled := time.Date(2027, 2, 1, 0, 30, 0, 0, time.FixedZone("", 3600))
	for want, texts := range outcomes {
		for _, text := range texts {
			if got := evaluate(text, scheduled); !strings.Contains(got, want) {
				t.Errorf("%s: got %s, want %s", text, got, want)
			}
		}
	}
}

func TestVersionsAreOrderedOnlyIfTextOrderIsRight(t *testing.T) {
	for want, texts := range map[string][]string{
		"true <nil>": {
			`"1.2" < "1.2.1"`, `"1.3" > "1.2.9"`, `"2" > "1.10.0"`, `"22.04" <= "22.04.1"`, `"1.2" < "1.3.0-rc1"`,
			`"1.2.3-1" > "1.2"`, `"17" < "21-ea"`, `"1.2.0" >= "1.2"`, `"1.2.3" < "1.3.0"`, `"v1.2.3" < "v1.3.0"`,
			`"1.2.0-rc1" < "1.2.0-rc2"`, `"2027.01.05" < "2027.01.10"`, `"1.2.3" <= "1.2.3"`, `"2027" < "2027-W05"`,
			`"v1.2.0" >= "v1.2"`, `"v1.2-rc1" < "v1.2.0-rc2"`, `"1.2.0-rc9" < "1.3.0-rc10"`, `"1.2.0-beta10" < "1.2.0-rc9"`,
		},
		"true with a warning":  {`"1.2" < "1.2-rc1"`, `"1.2-rc1" >= "1.2"`, `"1.2.0-1" > "1.2.0"`, `!("1.2.0-rc1" < "1.2.0")`},
		"false with a warning": {`"1.2.0-rc1" < "1.2.0"`},
		"false <nil>":          {`"1.2" >= "1.2.1"`, `"1.3-rc1" < "1.2"`, `"1.2.0" < "1.2"`},
		"cannot evaluate": {
			`"1.9" < "1.10.0"`, `"1.10.0" < "1.9"`, `"9" < "10.0.1"`, `"1.2" >= "1.2.0"`,
			`"1.2.0-rc9" < "1.2.0-rc10"`, `"1.2.0-rc9" > "1.2.0-rc10"`, `"1.2.0-rc.10" >= "1.2.0-rc.9"`,
			`trim(" ") < "1.2"`, `"N/A" > "1.2"`, `"1,000" < "2"`, `"1.5K" < "2"`, `"-1" < "1.2.1"`, `"2027-01-05" < "20270101"`,
			`R.n > "1.2.1"`, `"1.9.0" < "1.10.0"`, `"v1.10.0" > "v1.9.0"`, `"v9" < "v10"`,
			`"v1.2" >= "v1.2.0"`, `"v1.2.3" > "1.2.3"`, `"2027.01.05" < "2027.1.5"`,
		},
	} {
		for _, text := range texts {
			if got := evaluate(text, time.Time{}); !strings.Contains(got, want) {
				t.Errorf("%s: got %s, want %s", text, got, want)
			}
		}
	}
}

func TestByteOfStringIsACharacterCode(t *testing.T) {
	const result = `{"s": "abc", "u": "axe", "v": "12", "line": "a\n", "encoded": "[70]"}`
	for want, texts := range map[string][]string{
		"true <nil>": {
			`R.s[0] == 97`, `97 == R?.s[0]`, `R.s[0] == R.u[0]`, `R.s[1] < R.u[1]`, `R.s[0] in [97, 98]`, `R.s[2] not in [97, 98]`,
			`48 <= R.v[0] <= 57`, `R.line[-1] == 10`, `R.v[0] - 48 == 1`, `R.v[-1] % 2 == 0`, `int(R.v[0]) == 49`,
			`R.s[0] != nil`, `(R.gone[0] ?? 32) == 32`, `(R.s[0] ?? 32) == 97`,
		},
		"false <nil>": {`R.s[0] != 97`, `R.s[1] == R.u[1]`},
		"true with a warning": {
			`0 < R.v[0]`, `R.v[0] < 1000`, `int(R.v[0]) >= 2`, `R.s[0] != 9`, `R.s[1] in ["a", 98]`, `[R.s[0]] == [97]`,
			`float(R.s[0]) == 97`, `R.v[0] + 1 == 50`, `R.encoded[0] == 91`,
		},
		"false with a warning": {`R.v[0] == 1`, `R.encoded[0] == 70`},
		"is a character code": {
			`R.s[0] == "a"`, `R.s[0] != "failed"`, `R.s[0] == "97"`, `R.s[0] in ["a", "b"]`, `(R.s[0] ?? "") == "a"`, `R.s[0] startsWith "a"`,
		},
		"has no field":       {`R.s[3] == 97`, `R.s[-4] == 97`, `R.s[0].x == 1`, `R.s.x == 1`},
		"string[int] is und": {`steps.a.result[0] == 123`},
	} {
		for _, text := range texts {
			if got := outcome(text, Facts{Steps: map[string]Step{"a": {"done", result}}}); !strings.Contains(got, want) {
				t.Errorf("%s: got %s, want %s", text, got, want)
			}
		}
	}
}

func TestRunWithoutScheduleHasNoScheduledTime(t *testing.T) {
	for text, want := range map[string]string{
		`scheduled.day != 1`:                     "no scheduled time",
		`scheduled == nil || scheduled.day == 1`: "true <nil>",
		`(scheduled.day ?? 1) == 1`:              "true <nil>",
	} {
		if got := evaluate(text, time.Time{}); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

// A master evaluates the conditions of all users, so no condition may panic.
func FuzzEvaluate(f *testing.F) {
	for _, texts := range outcomes {
		for _, text := range texts {
			f.Add(text)
		}
	}
	for _, text := range []string{`int() == 1`, `split(R.text) == []`, `trim() == ""`, `fromJSON() == 1`, `R.list[9:-9] == []`} {
		f.Add(text)
	}
	f.Fuzz(func(_ *testing.T, text string) { evaluate(text, time.Time{}) })
}
