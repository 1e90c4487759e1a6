package option

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func newExpander() *ParamExpander {
	return &ParamExpander{Params: map[string]string{"day": "05", "odd": `a"{}; b`}}
}

func TestParamIsExpandedOrReported(t *testing.T) {
	for _, tt := range []struct{ field, text, want, report string }{
		{"env", "A=$(mw.params.day)/$(mw.params.odd)", `A=05/a"{}; b`, ""},
		{"env", "A=$$(mw.params.day) $days $HOME", "A=$(mw.params.day) $days $HOME", ""},
		{"key", "$day", "$day", ""},
		{"run", `echo $(mw.params.odd) "$day"; sh -c 'echo $day'`, `echo "${odd}" "$day"; sh -c 'echo $day'`, ""},
		{"run", "#!/bin/python3\nf('$(mw.params.day)')", "#!/bin/python3\nf('05')", ""},
		{"run", "day=1; echo $(mw.params.day) $(mw.params.day)", `export mw_param_day="${day}"; day=1; echo "${mw_param_day}" "${mw_param_day}"`, ""},
		{"run", "#!/bin/sh\n# $(mw.params.odd)\n\n$(mw.params.day)\n((day++))", "#!/bin/sh\n# ${odd}\n\n" + `export mw_param_day="${day}"; "${mw_param_day}"` + "\n((day++))", ""},
		{"run", ". ./env; echo $(mw.params.day)", `export mw_param_day="${day}"; . ./env; echo "${mw_param_day}"`, ""},
		{"run", "for day in 1; do echo $(mw.params.day); done", `export mw_param_day="${day}"; for day in 1; do echo "${mw_param_day}"; done`, ""},
		{"run", "d=1; load --day $(mw.params.day)", `d=1; load --day "${day}"`, ""},
		{"env", "A=${day}", "", "${day} is not expanded"},
		{"dir", "/${{ params.day }}", "", "write $(mw.params.day)"},
		{"run", "echo {{inputs.parameters.day}}", "", "write $(mw.params.day)"},
		{"run", "sed s/{{day}}/$day/", "sed s/{{day}}/$day/", ""},
		{"run", "sed 's/$day/x/'", "sed 's/$day/x/'", ""},
		{"run", "#!/bin/perl\n$day = $ENV{day}", "", ""},
		{"run", "echo $(mw.params.dya)", "", `no parameter "dya"`},
		{"env", "A=$(params.revision) $$(params.revision)", "A=$(params.revision) $$(params.revision)", ""},
		{"env", "A=$(params.day)", "A=$(params.day)", "write $(mw.params.day)"},
		{"env", "A=${mw.params.day}", "A=${mw.params.day}", "write $(mw.params.day)"},
		{"env", "A=$( mw.params.day )", "A=$( mw.params.day )", "write $(mw.params.day)"},
		{"run", "echo $(( $(mw.params.odd) ))", "", "not an integer"},
		{"run", "#!/bin/python3\nf(\"$(mw.params.odd)\")", "", "could run as code"},
		{"queue", "$(mw.params.dya)", "", `no parameter "dya"`},
		{"if", `"$(mw.params.odd)" == ""`, "", "write params.odd"},
	} {
		x := newExpander()
		var got string
		if tt.field == "run" {
			got = x.Command("run", tt.text, "", false)
		} else {
			got = x.Field(tt.field, tt.text, "")
		}
		report := fmt.Sprint(x.Warnings, x.Err)
		if tt.want != "" && got != tt.want || !strings.Contains(report, tt.report) || tt.report == "" && report != "[] <nil>" {
			t.Errorf("%s: %q became %q with %s, want %q with %q", tt.field, tt.text, got, report, tt.want, tt.report)
		}
	}
}

func TestFanOutRejectsParamThatLooksLikePlaceholder(t *testing.T) {
	x := newExpander()
	x.Arguments([]string{"echo", "$(mw.params.odd)"}, true)
	if x.Err == nil {
		t.Error("the item would replace a part of the parameter")
	}
}

func TestListCommandRejectsParamThatAShellWouldRun(t *testing.T) {
	for command, isRejected := range map[string]bool{
		"sh|-c|echo $(mw.params.odd)":                     true,
		"docker|run|i|bash|-ec|$(mw.params.odd)":          true,
		"sh|-c|echo $(mw.params.day) $0|$(mw.params.odd)": false,
		"grep|-c|$(mw.params.odd)":                        false,
	} {
		x := newExpander()
		x.Arguments(strings.Split(command, "|"), false)
		if (x.Err != nil) != isRejected {
			t.Errorf("%s: error = %v, want rejection = %v", command, x.Err, isRejected)
		}
	}
}

func FuzzParamExpander(f *testing.F) {
	f.Add(`echo '$(mw.params.odd)' $$(mw.params.day) $(mw.params.x)`)
	f.Fuzz(func(t *testing.T, text string) {
		x := newExpander()
		x.Command("script", text, "", true)
		quoted, _ := json.Marshal(text)
		if got := x.JSON("run", quoted); !json.Valid(got) {
			t.Errorf("%s became %s", quoted, got)
		}
	})
}
