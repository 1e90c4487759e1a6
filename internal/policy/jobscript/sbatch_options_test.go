package jobscript

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "regenerate the manual's table of sbatch's options")

// sampleValues has the values that are translated to find an option's flags. The default value is 2.
var sampleValues = map[string][]string{
	"begin":        {"now+1hour", "2030-01-01T12:00"},
	"chdir":        {"/tmp"},
	"dependency":   {"afterok:1", "afterany:1", "afternotok:1", "aftercorr:1"},
	"distribution": {"cyclic"},
	"export":       {"NONE"},
	"gres":         {"gpu:2", "scratch:2"},
	"licenses":     {"matlab:2"},
	"mail-type":    {"END,FAIL"},
	"open-mode":    {"append"},
	"signal":       {"USR1@60"},
}

// The manual lists every option of sbatch with its effect.
func TestOptionsPage(t *testing.T) {
	const (
		name  = "../../../docs/reference/slurm-options.md"
		start = "go test ./internal/policy/jobscript -run OptionsPage -update -->\n"
		end   = "\n<!-- End of the generated table -->\n"
	)
	page, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	head, rest, _ := strings.Cut(string(page), start)
	_, tail, found := strings.Cut(rest, end)
	if !found {
		t.Fatalf("%s lacks lines that end with %q and %q", name, start, end)
	}
	want := head + start + "\n| Option | Short form | Effect | mw flags |\n|---|---|---|---|\n"
	for _, o := range slices.SortedFunc(slices.Values(options), func(a, b option) int { return cmp.Compare(a.name, b.name) }) {
		letter := ""
		if o.letter != 0 {
			letter = fmt.Sprintf("`-%c`", o.letter)
		}
		want += fmt.Sprintf("| `%s` | %s | %s | %s |\n", o.name, letter, effectOf(o), strings.Join(flagsOf(t, o), ", "))
	}
	want += end + tail
	if *update {
		if err := os.WriteFile(name, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(page) != want {
		t.Errorf("%s is out of date: run go test ./internal/policy/jobscript -run OptionsPage -update", name)
	}
}

func effectOf(o option) string {
	switch {
	case o.aliasOf != "":
		return "same as `" + o.aliasOf + "`"
	case o.sbatchOnly:
		return "only on the command line"
	case o.unsupported != "":
		return "refused"
	case o.read != nil:
		return "works"
	case o.harmless:
		return "accepted"
	}
	return "ignored"
}

// flagsOf returns the flags of "mw submit" that an option adds to a job, or changes.
func flagsOf(t *testing.T, o option) (names []string) {
	if o.read == nil || o.aliasOf != "" {
		return nil
	}
	var base []string
	if strings.HasSuffix(o.name, "-per-gpu") {
		base = []string{"--gpus=2"}
	}
	values := sampleValues[o.name]
	if values == nil {
		values = []string{"2"}
	}
	before := translateArgs(t, base)
	for _, value := range values {
		word := "--" + o.name
		if o.takes == requiredValue {
			word += "=" + value
		}
		for _, f := range translateArgs(t, append(base, word)) {
			name := "`--" + f.Name + "`"
			if !slices.Contains(before, f) && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}

func translateArgs(t *testing.T, args []string) []Flag {
	in, err := ParseInvocation(args, func(string) (string, bool) { return "", false })
	if err != nil {
		t.Fatal(err)
	}
	job, err := in.Job(Script{}, Caller{Dir: "/home/alice", User: "alice"})
	if err != nil {
		t.Fatalf("%v: add a valid value to sampleValues", err)
	}
	return job.Flags
}
