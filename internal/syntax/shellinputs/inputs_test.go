package shellinputs

import (
	"strings"
	"testing"
)

func TestStdin(t *testing.T) {
	for want, lines := range map[StdinUse][]string{
		IgnoresStdin: {
			"echo hi", "true", "sleep 1; date", "wc -l rows", "wc -l < rows", "seq 3 | sort", "cat <<E\nx\nE", "grep -e x rows", "head -n 3 rows",
			"./job < /dev/null", "exec < rows; sort", "cp a b", `sh -c 'echo "$1"' sh x`, "timeout 5 echo hi", "x=1",
			"wc -l dt=2024/p.csv", "grep --regexp=a list", "sed --expression=s/a/b/ list", "sort --key=2 rows", "xargs -a list echo",
			"xargs --arg-file=list echo", "wc -l <> rows", "bash <<'E'\nsort\nE", "trap sort EXIT",
		},
		MayReadStdin: {
			"./process x", "python3 job.py", "python3 -c 'print(1)'", "make", "wc -l $FILE", "sort --key 2", "jq -n 1", "awk 'BEGIN {print 1}'",
			"echo $(./job)", "if", "./cat", "bash --version", "gzip -9 rows",
			"read -u 3 x", "mapfile -tu3 x", "wc --files0-from=list", "grep --max-count 1 a", "python3 dt=2024/job.py",
		},
		ReadsStdin: {
			"wc -l", "sort -k 2", "head -n 3", "grep x", "grep -e x", "cat | wc -l", "cat - rows", "cat > copy", "tr a b", "tee log", "awk '{print $1}' n=1",
			"echo start; sort", "echo $(wc -l)", "while read x; do echo $x; done", "xargs rm", "sh", "python3 -", "/usr/bin/env LC_ALL=C sort", "sh -ec 'sort'",
			"wc < /dev/stdin", "diff - rows", "gzip",
			"jq --arg a b .x", "jq --argjson a 1 --indent 2 .", "nl -s :", "tac -s ,", "grep --regexp=a", "xargs -a - echo", "x=$(</dev/stdin)",
		},
	} {
		for _, line := range lines {
			if got := Of(Command{Text: line}).Stdin; got != want {
				t.Errorf("%q: got %d, want %d", line, got, want)
			}
		}
	}
}

func TestVariables(t *testing.T) {
	env := map[string]string{"SENT": "1", "CODE": "echo $INNER", "BASH_FUNC_greet%%": "() { local L; echo $L $GREETING; }"}
	readFile := func(name string) (string, bool) { return "A=$OTHER; f() { echo $UNUSED; }", name == "./vars" }
	for line, want := range map[string]string{
		`rm -r out/$A "${B}" ${C%.x} ${D:-d} $SENT $HOME $1 $?`:                 "A B C D",
		`echo $((A + 1)) $(echo $B) > $C`:                                       "C A B",
		"cat <<E\n$A\nE":                                                        "A",
		"cat <<'E'\n$A\nE":                                                      "",
		`awk '{print $A}'; echo \$B '$C' # $D`:                                  "",
		`A=1; export B=2; read C; unset D; echo $A $B $C $D`:                    "",
		`for A in 1; do echo $A; done; for ((B=0; B<2; B++)); do echo $B; done`: "",
		`echo $A; A=1`:                                  "A",
		`A=$A:x; B=${B:-1}; export C; echo $C`:          "A B C",
		`A=1 echo $A`:                                   "A",
		`A=1 sh -c 'echo $A $B'`:                        "B",
		`env A=1 bash -eo pipefail -c 'echo $A $B'`:     "B",
		`sh -c "$CODE"`:                                 "INNER",
		`f() { echo $A $B; }; A=1; f`:                   "B",
		`f() { echo $A; }; trap f EXIT`:                 "A",
		`f() { f; echo $A; }; f`:                        "A",
		`greet`:                                         "GREETING",
		`case $A in x) echo $B;; esac; [[ $C = x ]]`:    "A B C",
		`. ./vars; echo $A $B`:                          "B",
		`echo $A; . /etc/vars; echo $B`:                 "A",
		`eval "$(tool env)"; echo $A`:                   "",
		`export $(cat vars); echo $A`:                   "",
		`printenv A`:                                    "A",
		`awk 'BEGIN {print ENVIRON["A"]}'`:              "A",
		`python3 -c 'os.environ["A"] = os.getenv("B")'`: "B",
		`grep -c process.env.A list`:                    "",
		`node -e 'f(process.env.A)'`:                    "A",
		`trap "echo rm -r out/\$A" EXIT`:                "A",
		`trap -- 'echo $A $B' EXIT; A=1`:                "B",
		`sh -c 'trap "echo \$A" EXIT; A=1'`:             "",
		"bash <<\"E\"\nB=1; echo $A $B \\$C\nE":         "A",
		"bash -s x <<E\necho \\$A\nE":                   "A",
		"bash job.sh <<'E'\n$A\nE":                      "",
		`sh <<< 'echo $A'`:                              "A",
		`flock l sh -c 'echo $A'`:                       "A",
		`flock -w 5 l -c 'echo $A'`:                     "A",
		`echo 'os.environ["A"]'`:                        "",
	} {
		if got := strings.Join(Of(Command{Text: line, Env: env, ReadFile: readFile}).Variables, " "); got != want {
			t.Errorf("%q: got %q, want %q", line, got, want)
		}
	}
}

// formatPaths marks a [Word] with "?", an [Argument] with "~", an [Appended] file with "+", and a [Reread] file with
// "<". A path that an earlier program may create is in parentheses.
func formatPaths(in Inputs) string {
	var names []string
	for _, p := range in.Paths {
		name := map[PathUse]string{Word: "?", Argument: "~", Appended: "+", Reread: "<"}[p.Use] + p.Name
		if p.FailsIfMissing {
			name = "!" + name
		} else if p.MayBeCreated {
			name = "(" + name + ")"
		}
		names = append(names, name)
	}
	return strings.Join(names, " ")
}

func TestPaths(t *testing.T) {
	for line, want := range map[string]string{
		// The command reads these paths.
		"cat n.txt | wc -l":                        "n.txt",
		"wc -l < rows":                             "rows",
		"wc -l *.txt 'a b' {x,y}.csv":              "*.txt a b x.csv y.csv",
		"for f in in/*; do wc $f; done":            "in/*",
		"for f in a b; do wc $f; done":             "a b",
		"echo *.log '*.txt'":                       "*.log",
		"./job data.csv test --in=a --data-dir d":  "job ?a ~d ~data.csv ?test",
		"python3 train.py rows":                    "train.py ?rows",
		"timeout 5 env A=1 sh -c 'wc $1' sh rows":  "rows",
		`cat "$FILE" in/$OTHER.csv $OTHER`:         "a b.txt in",
		"echo $(wc -l < rows); cat ../up /abs":     "rows ../up /abs",
		"grep -r --include '*.go' -f list .":       "list .",
		"grep test rows; sed s/a/b/ more":          "rows more",
		"find src -name test":                      "src",
		"cd sub && cat rows":                       "sub sub/rows",
		"(cd /srv; cat a); cat b":                  "/srv b",
		"./gen | grep -f list":                     "gen list",
		"rm -rf build":                             "build",
		"[ -f done ] || echo missing":              "done",
		"tar czf all.tgz src; tar -cf x.tar lib":   "src lib",
		"dd if=a of=b":                             "~a",
		"cat dt=2024/*.csv | wc -l":                "dt=2024/*.csv",
		"job dt=2024/p.csv":                        "~2024/p.csv ~dt=2024/p.csv",
		"grep --regexp=a list; xargs -a more echo": "list more",

		// A generated name hides no other file.
		"date > $(date +%F); cat a":                         "a",
		"mkdir -p $MW_TASK_ID; date > $MW_TASK_ID/x; cat a": "a",
		"t=$(mktemp); logger hi; cat a > $t; cat b":         "a b",

		// It appends to these files.
		"grep -r x . >> log":                               "+log .",
		"{ ./a; ./b; } >> list":                            "+list a",
		"echo c >> list":                                   "+list",
		"echo a >> list; echo b >> list; wc list":          "+list <list",
		"date | tee -a a.log; cat *.log":                   "+a.log <a.log",
		"mkdir -p out; date &>> out/log; du .":             "+out/log",
		"exec 9<> lock; wc <> rows":                        "+lock +rows rows <rows",
		"date >> a; date > a; cat a":                       "+a",
		"date > a; rm -f b; date >> a; date >> b; cat a b": "",
		"date >> $OTHER.log; date >> /log":                 "",

		// An append keeps the old content after these commands.
		"job; echo c >> list":                                "+list",
		"touch list; echo c >> list":                         "+list",
		"touch a b; cat b":                                   "<b +a +b",
		"[ -f rows ] || echo head > rows; date >> rows":      "+rows",
		"job; [ -f rows ] || echo head > rows; date >> rows": "+rows",
		"cd sub; date >> log":                                "sub +sub/log",
		"trap 'date >> log' EXIT":                            "+log",
		"job > log; date >> log":                             "",
		"cd /srv; date >> log":                               "/srv",

		// Paths follow the working directory.
		"mkdir w; cd w; cat ../a":                     "a",
		"cd -P a; cat *.c; cd ..; cat b":              "a a/*.c b",
		"cd $OTHER; cat a; date > b; cd -; cat b":     "b",
		"pushd a; pushd /b; popd; cat c; popd; cat d": "a /b a/c d",
		"cd a; date > b; cat b; cd ..; cat a/b b":     "a b",
		"env -C a cat b; cd c | cat d":                "a a/b c d",

		// It writes these paths.
		"curl -sSLo a.txt http://h/a":              "",
		"wget -qO a.txt http://h/a":                "",
		"tar -z -cf out.txt data":                  "data",
		"tar --create --file out.txt data":         "data",
		"tar c --file=out.txt data":                "data",
		"mkdir dt=1; ls dt=1":                      "",
		"aws s3 cp s3://b/k dt=1/p.csv":            "",
		"cp /srv/* .; cat a":                       "/srv/*",
		"cp $OTHER .; cat a":                       "",
		"trap 'rm -f tmp.txt' EXIT":                "",
		"date > out.txt; wc out.txt":               "",
		"sort -o out rows; cat out":                "rows",
		"cc -o app main.c && ./app":                "~main.c",
		"job --output=a.csv --log-file b.txt":      "",
		"echo | tee a; mkdir -p c; ls a c":         "",
		"touch a; date > a":                        "",
		"mkdir out && cd out":                      "",
		"cp a b; cp /srv/c .; cat b c d":           "a /srv/c d",
		"convert in.png out.jpg":                   "~in.png",
		"aws s3 cp s3://b/k data.csv":              "",
		"rm -f out; date > out":                    "",
		"[[ -d out ]] || mkdir out":                "",
		"date > $OTHER.txt; cat *.txt a.txt b.csv": "b.csv",
		"date > $MW_RESULT; cat a /b":              "a /b",
		"wget http://h/a.csv && wc a.csv /abs":     "/abs",
		"tar xf /srv/a.tar; cat a/b":               "~/srv/a.tar",

		// These words are no paths.
		"echo test a.txt; printf %s b.txt": "",
		"make build out/a.o":               "",
		"jq --arg a b .; jq --indent 2 .":  "",
		"jq --unknown 1 .":                 "",
		"git status":                       "",
		"npm run build":                    "",
		"python3 -m build":                 "",
		"ssh host cat a.txt":               "",
		"ls . ~/a $HOME/b":                 "",
		"job . --name a.txt":               "",
		"cat a.txt; if":                    "",
	} {
		if got := formatPaths(Of(Command{Text: line, Env: map[string]string{"FILE": "a b.txt"}})); got != want {
			t.Errorf("%q: got %q, want %q", line, got, want)
		}
	}
}

// After an unknown program, a path is an input only if its absence would not fail the command.
func TestPathsAfterProgram(t *testing.T) {
	for want, lines := range map[string][]string{
		"(a)": {
			"cat a | wc -l", "cat a; date", "wc < a; date", "echo $(cat a)", "x=$(cat a); date", "export x=$(cat a)", "x=$(cat a) job",
			"cat a || true", "cat a || exit 0", "cat a && date; date", "! cat a", "cat a & wait", "wc <(cat a)", "cat a; echo $?",
			"for i in 1 2; do cat a; done", "if grep x a; then date; fi", "if [ -f a ]; then cat a; fi", "case x in x) cat a; date;; esac",
			"f() { cat a; }; f; date", "sh -c 'cat a' | wc", "(cat a || exit 1); date", "cd a; date",
			"set -e; cat a | wc", "set -e; cat a && date; date", "set -e; set +e; cat a; date", "set -e; sh -c 'cat a; date'",
			"set -e; x=$(cat a; date)", "set -o pipefail; cat a | wc; date", "set -- -e; cat a; date",
		},
		"!*.txt":   {"cat *.txt", "set -e; cp *.txt /out; date"},
		"(*.txt)":  {"cat *.txt | wc", "set -e; for f in *.txt; do wc $f; done"},
		"(~a.csv)": {"job a.csv | wc -l"},
		"": {
			"cat a", "cat a && date", "date | grep -f a", "x=$(cat a)", "x=$(cat a) && date", "{ date; cat a; }", "(cat a)", "timeout 5 cat a",
			"cat a || exit 1; date", "cat a || { echo failed; exit 2; }; date", "die() { exit 1; }; cat a || die; date",
			"cat a; code=$?; date; exit $code", "if ! cat a; then exit 1; fi; date", "if [ ! -f a ]; then exit 1; fi; date",
			"if true; then cat a; fi", "case x in x) date; cat a;; esac", "while read x; do date; done < a", "f() { cat a; }; f",
			"set -e; cat a; date", "set -o errexit; for i in 1 2; do cat a; done", "set -euo pipefail; cat a | wc; x=$(cat b); date",
			"bash -eo pipefail -c 'cat a | wc; date'", "rm -f a *.o; date", "du . | sort", "[ -f a ] || job; cat a",
			"date > a; cat a | wc", "cd $HOME && cat a | wc", "trap 'cat a; date' EXIT",
		},
	} {
		for _, line := range lines {
			if got := formatPaths(Of(Command{Text: "job; " + line})); got != want {
				t.Errorf("%q: got %q, want %q", line, got, want)
			}
		}
	}
}

func TestArgumentListsAndOtherLanguages(t *testing.T) {
	for _, tt := range []struct {
		command          Command
		variables, paths string
	}{
		{Command{Argv: []string{"wc", "$A", "*.txt"}}, "", "$A *.txt"},
		{Command{Argv: []string{"sh", "-c", `wc "$@" $A`, "sh", "a", "b"}}, "A", "a b"},
		{Command{Text: "cat a $A", Interpreter: []string{"/usr/bin/env", "bash"}}, "A", "a"},
		{Command{Text: "job; cat a; cat b | wc", IsStrict: true}, "", ""},
		{Command{Text: "job; cat a; cat b | wc", IsStrict: true, Interpreter: []string{"/bin/sh"}}, "", "(b)"},
		{Command{Text: "job; cat a; cat b | wc", Interpreter: []string{"/bin/bash", "-e"}}, "", "(b)"},
		{Command{Text: `print("$A", os.environ["B"])`, Interpreter: []string{"python3"}}, "B", ""},
	} {
		in := Of(tt.command)
		if variables, paths := strings.Join(in.Variables, " "), formatPaths(in); variables != tt.variables || paths != tt.paths {
			t.Errorf("%+v: got the variables %q and the paths %q", tt.command, variables, paths)
		}
	}
}

func FuzzOf(f *testing.F) {
	for _, line := range []string{"f() { f; f; }; f", "eval 'eval \"$A\"'", "echo {1..99999999}", "sh -c", "tar", "timeout -k", "cat <<E\nE", "((", "let a=1", "time",
		"job; set -eo pipefail; x=$(cat a) || exit $?", "pushd a; cd -; popd; touch b; date >> b", "case a in b) ! cat *;; esac"} {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		for _, p := range Of(Command{Text: line}).Paths {
			if p.Name == "" || strings.Contains(p.Name, unknown) {
				t.Errorf("%q has the path %q", line, p.Name)
			}
		}
	})
}
