package option

import (
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/syntax/notation"
)

func TestParseLogins(t *testing.T) {
	tests := []struct{ text, hosts, ignored, err string }{
		{text: "b,a, :", hosts: "a b here"},
		{text: "n1\r\n\r\n# n3, n4\r\nn1\r\nn2.example.org", hosts: "n1 n2.example.org"},
		{text: "a\n8/me@b:22\n@g/4/ssh -p 2222 c\n16/:", hosts: "a b c here", ignored: "8/me@b:22"},
		{text: "a # replaces b\nlocalhost", hosts: "a here"},
		{text: "a b", err: "several words"},
		{text: "# none\n", err: "no host"},
		{text: "@group", err: "does not end in a host name"},
		{text: "a|b", err: "does not end in a host name"},
		{text: "..", err: "does not end in a host name"},
	}
	for _, tt := range tests {
		got, err := ParseLogins(tt.text, "here")
		if strings.Join(got.Hosts, " ") != tt.hosts || got.Ignored != tt.ignored || (err != nil) != (tt.err != "") || err != nil && !strings.Contains(err.Error(), tt.err) {
			t.Errorf("ParseLogins(%q) = %+v, %v; want %+v", tt.text, got, err, tt)
		}
	}
}

func FuzzParseLogins(f *testing.F) {
	f.Add("a,8/me@b:22\n#c\n:")
	f.Fuzz(func(t *testing.T, text string) {
		logins, _ := ParseLogins(text, "here")
		if e := notation.AnyNode(logins.Hosts); len(e) <= notation.MaxConstraintLength {
			for _, host := range logins.Hosts {
				if !notation.MatchesConstraint(e, notation.ConstraintWorker{Host: host}) {
					t.Errorf("%q does not select %q", e, host)
				}
			}
		}
	})
}
