package upgrade_test

import (
	"testing"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

// posixLines are command lines that need no bash. Some resemble bash syntax, or behave differently in bash.
var posixLines = []string{
	`echo $0`,
	`echo 'a\tb'; printf '%s\n' 'a\tb'`,
	`echo '{a,b}' "[[ x ]]" '&>' \{c,d\}`,
	`echo {"a":1,"b":2}`,
	`echo aaa | grep -E a{2,3}`,
	`echo aaa | grep -E [a-z]{2,3}`,
	`echo aaa | sed -E s/a{2,}/b/`,
	`echo 'b 2' | awk '{print $2,$1}'`,
	`echo source pushd; echo a # &> [[ {a,b}`,
	`echo x | grep '[[:alpha:]]'; case 1 in [[:digit:]]) echo digit;; esac`,
	`f=in/a.png; echo ${f%.*} ${f##*/} ${#f} ${unset:-default} $((1 + 2 * 3))`,
	`f() { echo "$#:$1"; }; f 'a b' c`,
	`for i in 1 2; do if [ $i = 2 ]; then echo two; fi; done`,
	"cat <<END\n$(echo a) `echo b`\nEND",
	`{ echo out; echo err >&2; } 2>&1 | sort`,
	`echo x=1 > vars; . ./vars; echo $x`,
	`echo early & wait; echo late`,
	`trap 'echo bye' EXIT; set -eu; echo hi; false; echo unreachable`,
	`false | true`,
	`! true`,
	`no-such-program`,
	`echo *.none; exit 3`,
}

func TestLongCommandLinesBehaveAsReleased(t *testing.T) {
	commands := [][]string{
		{"each", "-k", "echo {#} {} {.} {/}", ":::", "a b.txt", "in/$HOME.png", "{a,b}", "&>"},
		{"each", "-k", "--", "echo", "{1}-{2}", ":::", "a", "b", ":::", "1", "2"},
		{"each", "-k", "test {} = a && echo yes", ":::", "a", "b"},
	}
	for _, line := range posixLines {
		commands = append(commands, []string{"submit", line})
	}
	var clusters []*clustertest.Cluster
	for _, binary := range []string{binaryOf(t, releases[len(releases)-1]), current} {
		c := start(t, clustertest.Config{Binary: binary})
		must(c.StartMaster("master"))(t)
		startWorker(t, c, "worker", 2)
		clusters = append(clusters, c)
	}
	for _, args := range commands {
		want, wantErr := try(t, clusters[0], args...)
		got, err := try(t, clusters[1], args...)
		if wantErr != nil && exitCode(wantErr) == 64 {
			t.Errorf("the release rejects the command: %v", wantErr)
		}
		if got != want || (err == nil) != (wantErr == nil) || err != nil && exitCode(err) != exitCode(wantErr) {
			t.Errorf("mw %q printed %q (%v), but the release printed %q (%v)", args, got, err, want, wantErr)
		}
	}
}
