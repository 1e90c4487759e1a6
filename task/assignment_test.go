package task

import (
	"strings"
	"testing"
)

func TestAssignmentCharged(t *testing.T) {
	for _, test := range []struct {
		data string
		want bool
	}{
		{``, true},
		{`{"attempt":1}`, true},
		{`{"attempt":2,"lost":1}`, false},
		{`{"attempt":2,"lost":1,"started":5}`, true},
		{`{"attempt":3,"lost":2}`, false},
		{`{"attempt":3,"lost":2,"started":5}`, false},
		{`{"attempt":3,"lost":2,"started":5,"alone":true}`, true},
		{`{"attempt":3,"lost":2,"alone":true}`, false},
	} {
		if got := ParseAssignment([]byte(test.data)).Charged(); got != test.want {
			t.Errorf("%s charged = %v, want %v", test.data, got, test.want)
		}
	}
}

// An assignment delivers the task's spec unchanged, whether it is JSON or a bare command.
func TestInlineSpecRoundTrip(t *testing.T) {
	for _, data := range []string{
		"echo hi; exit 3", `"echo"`, "{ echo a; }", `{"shell":"a < b && c"}`, `{"argv":"of the wrong type"}`, "7", "é\n",
	} {
		a := ParseAssignment(Assignment{Attempt: 1, Spec: InlineSpec([]byte(data))}.Encode())
		if string(a.Spec) != data || a.Attempt != 1 {
			t.Errorf("spec %q was decoded as %q", data, a.Spec)
		}
	}
	for name, data := range map[string]string{"binary": "ls \xff", "large": strings.Repeat("x", maxInline+1)} {
		if got := InlineSpec([]byte(data)); got != "" {
			t.Errorf("%s: the spec was inlined, want it omitted", name)
		}
	}
}

func TestInlineSpecOfWrongTypeIsIgnored(t *testing.T) {
	if a := ParseAssignment([]byte(`{"spec":7,"attempt":2}`)); a.Spec != "" || a.Attempt != 2 {
		t.Errorf("assignment = %+v", a)
	}
}
