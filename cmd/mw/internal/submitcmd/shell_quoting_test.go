package submitcmd

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestEscapeInvalidUTF8(t *testing.T) {
	t.Parallel()
	var bytes strings.Builder
	for b := 1; b < 256; b++ {
		bytes.WriteByte(byte(b))
	}
	words := []string{bytes.String(), "", "a b", "it's\xfe", "\xff\xfe\n", "ü\x80$HOME `x` \\n %s\n\n"}
	want := strings.Join(words, "|") + "|"
	for name, spec := range map[string]task.Spec{
		"a program": {Argv: append([]string{"printf", "%s|"}, words...)},
		"a line":    {Shell: "printf '%s' '" + strings.ReplaceAll(want, "'", `'\''`) + "'"},
	} {
		t.Run(name, func(t *testing.T) {
			escapeInvalidUTF8(&spec)
			if err := spec.Validate(); err != nil {
				t.Fatal(err)
			}
			if got, err := exec.Command("sh", "-c", spec.Shell).Output(); err != nil || string(got) != want {
				t.Errorf("%v, printed\n%q, want\n%q", err, got, want)
			}
		})
	}
	plain := task.Spec{Argv: []string{"echo", "ü"}}
	if escapeInvalidUTF8(&plain); len(plain.Argv) != 2 || plain.Shell != "" {
		t.Errorf("valid UTF-8 command was changed to %+v", plain)
	}
}
