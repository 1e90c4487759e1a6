package worker

import (
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestOutputsKeepTheTargetsOfTheirLinks(t *testing.T) {
	t.Parallel()
	const tree = "mkdir -p out run/1 run/2; touch run/1/model run/2/model; "
	for _, test := range []struct{ links, pattern, want string }{
		{"ln -s run/2/model best", "best", "best run/2/model"},
		{"ln -s ../run/1 out/last", "out", "out/last run/1/model"},
		{"ln -s run/2 last; ln -s last/model best", "best", "best last run/2/model"},
		{`ln -s "$PWD/run/1/model" best`, "best", "best run/1/model"},
		{"ln -s . self; ln -s .. up; ln -s loop loop", "[slu]*", "loop self up"},
		{"ln -s run/1 unselected", "run/2", "run/2/model"},
		{"ln -s run/3/model best", "best", `no file matches "best"`},
	} {
		dir := t.TempDir()
		create := exec.Command("sh", "-ec", tree+test.links)
		create.Dir = dir
		if err := create.Run(); err != nil {
			t.Fatal(err)
		}
		var got []string
		err := keepOutputs(dir, []string{test.pattern})
		if err == nil {
			err = fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
				if err == nil && !e.IsDir() {
					got = append(got, name)
				}
				return err
			})
		}
		if err != nil {
			got = []string{err.Error()}
		}
		if text := strings.Join(got, " "); text != test.want {
			t.Errorf("%s: the pattern %s gives %s, want %s", test.links, test.pattern, text, test.want)
		}
	}
}

func TestUnmatchedOutputPatternNamesAFileInASubdirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	create := exec.Command("sh", "-ec", "mkdir -p logs/old out; touch logs/old/a.gz top.txt; ln -s nothing out/dangling")
	create.Dir = dir
	if err := create.Run(); err != nil {
		t.Fatal(err)
	}
	for pattern, want := range map[string]string{
		"*.gz":      `no file matches "*.gz", but "logs/old/a.gz" matches "**/*.gz"`,
		"./a.gz":    `no file matches "./a.gz", but "logs/old/a.gz" matches "**/a.gz"`,
		"logs/*.gz": `no file matches "logs/*.gz", but "logs/old/a.gz" matches "logs/**/*.gz"`,
		"old/*.gz":  `no file matches "old/*.gz", but "logs/old/a.gz" matches "**/old/*.gz"`,
		"old":       `no file matches "old", but "logs/old" matches "**/old"`,
		"out/*.gz":  `no file matches "out/*.gz"`,
		"**/*.csv":  `no file matches "**/*.csv"`,
		"dangling":  `no file matches "dangling"`,
	} {
		if err := keepOutputs(dir, []string{"top.txt", pattern}); err == nil || err.Error() != want {
			t.Errorf("the pattern %s gives %v, want %s", pattern, err, want)
		}
	}
}
