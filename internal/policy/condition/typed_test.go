package condition

import (
	"strings"
	"testing"
	"time"
)

// typedOutcomes lists conditions of version 2 by their outcome. J stands for a decoded result.
var typedOutcomes = map[string][]string{
	"true": {
		`int(params.n) > 9`, `params.n == "10"`, `float(params.n) == 10`, `int("9007199254740993") > 9007199254740992`,
		`version("1.10") >= version("1.9")`, `version("v1.2") == version("1.2.0+build.7")`, `version("1.2.0.1") > version("1.2")`,
		`version("1.0-rc.2") < version("1.0-rc.10")`, `version("1.0-rc.1") < version("1.0")`, `version("1.0-1") < version("1.0-a")`,
		`date(scheduled.date) == date("2027-01-05")`, `date(scheduled.time) < date("2027-01-05T01:30:00Z")`,
		`date("2027-01-05 02:00:00+01:00") == date("2027-01-05t01:00:00z")`,
		`J.ok`, `J.list[-1] == 2`, `J.list == [1, 2]`, `2 in J.list`, `"ok" in J`, `J.none == nil`, `J?.gone != "x"`,
		`J?.gone.deeper[0] == nil`, `J.list?.[5] == nil`, `(J?.gone ?? 0) == 0`, `J.text[0:1] == "é"`, `J.text[-2:] == "té"`,
		`"failed" not in states`, `states == ["done"]`, `scheduled.day == 5 || J.gone`, `J.ok ? true : J.gone`, `1 < len(J.list) < 3`,
	},
	"false": {`params.n == "010"`, `J?.gone == true`, `J?.gone in ["a"]`, `J.text matches "^x"`, `!J.ok && J.gone`},
	"fails": {
		`J.gone == true`, `J.gone == nil`, `(J.gone ?? 1) == 1`, `J?.list[5] == 1`, `J.gone || true`, `J?.gone > 1`, `J?.gone`,
		`J.text < J.text`, `J.text == 1`, `J.ok == "true"`, `"1" in J.list`, `J.list == ["1", "2"]`, `J.text[0] == 1`,
		`J.none contains "a"`, `1 in J.none`, `int("1.5") == 1`, `int("") == 0`, `float("NaN") > 0`, `1 / 0 > 0`, `1 % 0 == 0`,
		`date(scheduled.date) < date(scheduled.time)`, `date("5.1.2027") == nil`, `version("latest") == nil`, `fromJSON("") == 1`,
		`date("2027-01-05 02:00:00") == nil`,
	},
	"is refused": {
		`"1.10" >= "1.9"`, `params.n > 9`, `params.n == 10`, `params.n in [10]`, `steps.a.result > "0"`, `params.n`, `!params.n`,
		`version("1") == "1"`, `params.n[0] == "1"`, `steps.a.output == ""`, `scheduled.week == 1`, `scheduled.day == "5"`,
		`steps.a.state == "success"`, `now() > 1`, `unknown(1)`, `int() == 1`, `version("1", "2") == nil`, `{a: 1} == J`, `true; true`,
	},
}

func evaluateTyped(text string) string {
	c, err := CompileVersion(strings.NewReplacer("JSON", "JSON", "J", "fromJSON(steps.a.result)").Replace(text), 2)
	if err != nil {
		return "is refused"
	}
	isTrue, warning, err := c.Evaluate(Facts{
		Params:    map[string]string{"n": "10"},
		Steps:     map[string]Step{"a": {"done", `{"ok":true,"none":null,"list":[1,2],"text":"été"}`}},
		States:    []string{"done"},
		Scheduled: ScheduledAt(time.Date(2027, 1, 5, 2, 0, 0, 0, time.FixedZone("", 3600))),
	})
	switch {
	case warning != "":
		return "warns"
	case err != nil:
		return "fails"
	case isTrue:
		return "true"
	}
	return "false"
}

func TestTypedConditions(t *testing.T) {
	for want, texts := range typedOutcomes {
		for _, text := range texts {
			if got := evaluateTyped(text); got != want {
				t.Errorf("%s: %s, want: %s", text, got, want)
			}
		}
	}
}

func FuzzTypedConditionsNeverWarn(f *testing.F) {
	for _, texts := range typedOutcomes {
		for _, text := range texts {
			f.Add(text)
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		if evaluateTyped(text) == "warns" {
			t.Errorf("%s has a doubtful answer", text)
		}
	})
}
