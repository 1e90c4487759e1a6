package shellsyntax

import (
	"slices"
	"testing"
)

var bareHost = Host{LacksProgram: func(string) bool { return true }, LacksVariable: func(string) bool { return true }}

// posixLines must stay with sh, because bash differs even on POSIX lines: its echo prints \n as text.
var posixLines = []string{
	`echo hi; exit 3`, `echo 'a\nb'`, `echo -n a`, `echo a -e`, `echo -- -e`, `echo -name`, `printf '%s\n' '\x41' %q`, `printf '\\x 100%%q'`,
	`job > log 2>&1`, `job >&2`, `job >&- 3<&0`, `job >&$fd`, `job >| log`, `job & > log`, `a & b & wait`, `a && b || ! c`, `!(false)`,
	`[ "$a" = b ]`, `[ "$op" = == ]`, `echo a == b`, `test -f x`, `. ./env`, `echo source`, `make source`, `source() { :; }; source`,
	`echo '[[ a ]] &> <(b) {a,b}'`, `echo "{a,b} &>"`, `echo \{a,b\}`, `echo {a\,b}`, `echo {a} {} {.} {#} {1/.}`, `x={a,b}`, `echo a # {a,b} &>`,
	`find . -exec rm {} \;`, `git show HEAD@{1}`, `docker ps --format {{.ID}},{{.Names}}`, `awk '{print $1,$2}'`, `{ a; b; } > log`,
	`curl -d {\"a\":1,\"b\":2} url`, `grep -E [0-9]{1,3} f`, `grep -E a{2,2} f`, `grep [[:digit:]] f`, `case $a in {a,b}) :;; esac`,
	`grep -E a{2,3}`, `egrep a{2,} f`, `/bin/sed -E s/a{1,2}b{3,}/x/`, `awk /a{2,3}/`, `ls | xargs grep -E a{2,3}`, `find -regex .*a{2,3}`,
	"cat <<END\n{a,b} &> $'x'\nEND", `echo "$'a'" "a$"`, `((cd a; make) | tee log)`, `( (a) )`, "echo `date` $(date)",
	`echo $((1 + 2 * $n)) $((i += 1)) $((a - -1)) $(($# + 1))`, `echo ${a:-b} ${a#b} ${a%%b} ${#a} ${a:+x}`, `echo $$ $? $! "$@"`,
	`f() { local a=1; export B=2; readonly c; }`, `export -p`, `set -eux`, `set -o errexit`, `set -- pipefail`, `read -r a b`, `wait $!`,
	`trap 'echo ERR' EXIT INT TERM`, `kill -s TERM $$`, `kill -9 $$`, `exec job -a`, `for i in 1 2; do echo $i; done`,
	`RANDOM=4; echo $RANDOM`, `echo $BASH_VERSION`, `bash -c 'a &> b'`, `echo "unterminated`, "echo \xff",
}

var bashLines = []string{
	`./job {} &> {}.log`, `job &>> log`, `job >& log`, `a |& b`, `cat <<< word`, `diff <(a) <(b)`, `job > >(tee log)`, `echo > /dev/tcp/host/80`,
	`[[ -f x ]] && echo`, `if [[ $a == b* ]]; then :; fi`, `(( n > 1 ))`, `[ a == b ]`, `test "$a" == b`, `echo "$(source x)"`,
	`echo {a,b}`, `cp f{,.bak}`, `mv {}{,.bak}`, `ls {{},x}`, `echo {1..3}`, `echo {a..e}`, `echo {"$a","$b"}`, `echo {a,{b,c}}`, `rm f{1,2}`, `for i in {1..9..2}; do :; done`,
	`grep x f.{c,h}`, `grep x f{1..3}`, `grep x f{1,2,3}`, `cat f{1,2} | grep x`, `grep x f; rm f{1,2}`,
	`source env; job`, `pushd d`, `shopt -s globstar`, `mapfile a`, `declare -A m`, `local -a a`, `export -f f`, `let i=1`, `function f { :; }`,
	`a=(1 2)`, `a+=b`, `echo ${a[0]}`, `echo ${a/b/c}`, `echo ${a:1:2}`, `echo ${a^^}`, `echo ${!a}`, `echo $'a\tb'`,
	`echo $((++i))`, `echo $((2 ** 3))`, `echo $((10#$n))`, `echo $[1+2]`, `for ((i=0; i<3; i++)); do :; done`, `case a in a) :;& b) :;; esac`,
	`echo -e 'a\tb'`, `echo -ne a`, `set -euo pipefail; a | b`, `read -t 1 a`, `while read; do :; done`, `printf -v a b`, `printf %q a`, `printf '\x41'`,
	`wait -n`, `trap f ERR`, `trap f SIGINT`, `kill -SIGTERM 1`, "echo \xff &> log",
}

func TestBashFeature(t *testing.T) {
	for _, line := range posixLines {
		if feature := BashFeature(line, bareHost); feature != "" {
			t.Errorf("%q needs bash for %q, want sh", line, feature)
		}
	}
	for _, line := range bashLines {
		if BashFeature(line, Host{}) == "" {
			t.Errorf("%q stays with sh, want bash", line)
		}
	}
	for _, line := range []string{`time make | tee log`, `echo $RANDOM`, `sleep $((RANDOM % 9))`, `echo > $HOSTNAME.log`} {
		if with, without := BashFeature(line, Host{}), BashFeature(line, bareHost); with != "" || without == "" {
			t.Errorf("%q needs %q if the host has the name and %q if not, want bash only if not", line, with, without)
		}
	}
}

func TestPlainCommandsMatchTheParser(t *testing.T) {
	for _, first := range slices.Concat(clauseWords, bashBuiltins, []string{"", "in", "echo", "read", "test", "./job", "a=1", "%1", ":", "-"}) {
		for _, rest := range []string{"", " 1", " -e x", " a == b", " -a x=1,2", " do done"} {
			if got, want := BashFeature(first+rest, bareHost), parsedFeature(first+rest, bareHost); got != want {
				t.Errorf("%q: got %q, but the parser finds %q", first+rest, got, want)
			}
		}
	}
	if n := testing.AllocsPerRun(10, func() { BashFeature("./train.sh --rate=0.1 7", Host{}) }); n > 4 {
		t.Errorf("a plain command needs %.0f allocations, want at most 4", n)
	}
}

func FuzzAnalysis(f *testing.F) {
	for _, line := range slices.Concat(posixLines, bashLines) {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		if BashFeature(line, Host{}) != "" && BashFeature(line, bareHost) == "" {
			t.Errorf("%q needs bash on every host, but not on a bare host", line)
		}
		if got, want := BashFeature(line, bareHost), parsedFeature(line, bareHost); got != want {
			t.Errorf("%q: got %q, but the parser finds %q", line, got, want)
		}
	})
}
