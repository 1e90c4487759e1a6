package worker

import (
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestCommandMentionsOnlyWholePaths(t *testing.T) {
	env := map[string]string{"MW_ARG_1": "/srv/my log"}
	tests := []struct {
		line, path string
		want       bool
	}{
		{`gzip < "${MW_ARG_1}"`, "/srv/my log", true},
		{`gzip < "${MW_ARG_1}"`, "my log", false},
		{`cat /srv/log`, "log", false},
		{`cat log.gz`, "log", false},
		{`cat ./log`, "log", true},
		{`cat ../log`, "log", false},
		{`sort --from='/srv/dir/a'`, "/srv/dir/", true},
		{`date > log`, "log", false},
		{`date > log; cat log`, "log", true},
		{`true`, "/", false},
	}
	for _, tt := range tests {
		if got := newCommandText(task.Spec{Shell: tt.line, Env: env}).mentions(tt.path); got != tt.want {
			t.Errorf("%s mentions %q = %v, want %v", tt.line, tt.path, got, tt.want)
		}
	}
}
