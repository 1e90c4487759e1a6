package sasl

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const sample = `/* users; "all" */ Server { // comment
	a.b.Digest$Module REQUIRED
	user_ann = "p/*w;\"\\\t\101\477\q\351" / comment
	"user_b@c"=plain-1.x user_jörg="open
	user_d="1" user_d="";
	Other optional;
};
"Empty one" {};`

func TestParse(t *testing.T) {
	want := map[string][]LoginModule{"Empty one": nil, "Server": {
		{"a.b.Digest$Module", map[string]string{
			"user_ann": "p/*w;\"\\\tA'7qé", "user_b@c": "plain-1.x", "user_jörg": "open", "user_d": "",
		}},
		{"Other", map[string]string{}},
	}}
	for _, text := range []string{sample, "\ufeff" + strings.ReplaceAll(sample, "\n", "\r\n")} {
		got, err := ParseJAAS(text)
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%v\n%s", err, diff)
		}
	}
}

func TestErrorsNameTheLineButNoSecret(t *testing.T) {
	for text, want := range map[string]string{
		"S {\nM required u=secret\n};":           `line 3: expected an option, or ";"`,
		"S {\nM required u=secret;\n}":           `line 3: expected ";" after "}"`,
		"S { M required u='secret'; };":          "line 1: expected a value in double quotes",
		"S { M required u=my secret; };":         `line 1: expected "="`,
		"S { M required u=secret;\nv=secret; };": "line 2: expected required,",
		"S { M secret; };":                       "line 1: expected required,",
		"S {};\nS {};":                           "line 2: expected a section name that",
		"# secret":                               "line 1: expected a section name",
		"S {":                                    "line 1: expected a login module",
	} {
		if _, err := ParseJAAS(text); err == nil || !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

func TestExpand(t *testing.T) {
	for value, want := range map[string]string{"a${x}${/}$b": "a${y}/$b", "${{x}}${x": "${{x}}${x", "${y}": ""} {
		if got, err := ExpandProperties(value, map[string]string{"x": "${y}"}); got != want || (err != nil) != (want == "") {
			t.Errorf("Expand(%q) = %q, %v; want %q", value, got, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(sample)
	f.Add("${a}${{b}}${")
	quote := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`)
	f.Fuzz(func(t *testing.T, text string) {
		if sections, err := ParseJAAS(text); (sections == nil) == (err == nil) {
			t.Errorf("got %v, %v", sections, err)
		}
		if got, _ := ExpandProperties(text, nil); got != text && !strings.Contains(text, "${") {
			t.Errorf("expanded to %q", got)
		}
		sections, err := ParseJAAS(`S { M required u="` + quote.Replace(text) + `"; };`)
		if err != nil || sections["S"][0].Options["u"] != text {
			t.Errorf("quoted value: got %q, %v", sections, err)
		}
	})
}
