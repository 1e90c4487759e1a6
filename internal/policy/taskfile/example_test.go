package taskfile_test

import (
	"fmt"

	"github.com/mwqueue/mw/internal/policy/taskfile"
)

func ExampleFormat_Parse() {
	format := taskfile.Format{Fields: []taskfile.Field{{Name: "after", Kind: taskfile.Tasks}, {Name: "retries", Kind: taskfile.Number}}}
	file, err := format.Parse([]byte(`
defaults: {retries: 2}
tasks:
  fetch: ./fetch.sh
  convert: {run: [gzip, data], after: fetch}
`))
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, t := range file.Tasks {
		retries, _ := t.Value("retries")
		fmt.Println(t.Name, t.Shell, t.Argv, "retries", retries.Texts, "after", len(t.After))
	}
	_, err = format.Parse([]byte("tasks:\n  fetch: {run: ./fetch.sh, after: build}"))
	fmt.Println(err)
	// Output:
	// fetch ./fetch.sh [] retries [2] after 0
	// convert  [gzip data] retries [2] after 1
	// 2:35: after of fetch: there is no task "build" in this file
}
