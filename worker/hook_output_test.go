package worker

import (
	"slices"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

func TestEndedOutputIsNeverEmpty(t *testing.T) {
	for want, last := range map[string]task.Attempt{
		"out\nerr\nmw: task 42: failed with exit code 3 on w1\n": {
			Outcome: task.OutcomeFailed, Exit: 3, Worker: "w1", Stdout: task.Tail("out"), StdoutBytes: 3, Stderr: task.Tail("err\n"), StderrBytes: 4,
		},
		"mw: the first 96 bytes of stdout are omitted; see \"mw logs --both 42\"\nend\nmw: task 42: done\n": {
			Outcome: task.OutcomeDone, Stdout: task.Tail("end\n"), StdoutBytes: 100,
		},
		"mw: task 42: failed: x: command not found\n":                         {Outcome: task.OutcomeFailed, Exit: 127, Error: "x: command not found"},
		"mw: task 42: lost on w1: the worker died, and the output was lost\n": {Outcome: task.OutcomeLost, Worker: "w1"},
		"mw: task 42: no attempt was recorded, so there is no output\n":       {},
		"mw: task 42: 7 of 10 elements succeeded and 2 failed; see \"mw status 42\"\n": {
			Outcome: task.OutcomeFailed, Elements: array.Counts{Done: 7, Failed: 1, Dead: 1, Skipped: 1}.Encode(),
		},
	} {
		if got := string(endedOutput("task-0000000042", last, true)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if got, want := string(endedOutput("task-0000000042", task.Attempt{}, false)), "mw: task 42: its record and output are no longer available\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestClusterEnv(t *testing.T) {
	service := coordinator.Config{Servers: []string{"a:1", "b:2"}, Chroot: "/mw"}
	for _, tt := range []struct{ hookEnv, want []string }{
		{nil, []string{"MW_SERVERS=a:1,b:2/mw"}},
		{[]string{"MW_SERVERS=c:3", "MW_ACCESS=none", "MW_TLS_KEY=/key"}, []string{"MW_SERVERS=a:1,b:2/mw", "MW_SERVERS=c:3", "MW_ACCESS=none"}},
	} {
		if got := (&Config{Coordinator: service, HookEnv: tt.hookEnv}).clusterEnv(); !slices.Equal(got, tt.want) {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
}

func TestOnlyContainersReceiveTheServersAccounts(t *testing.T) {
	t.Setenv(coordinator.ServerAccountsVariable, "61184 108")
	for _, tt := range []struct {
		servers, image string
		want           []string
	}{
		{"", "alpine", []string{"MW_SERVERS_UIDS=61184 108"}},
		{"", "", nil},
		{"a:1", "alpine", nil},
	} {
		var c Config
		if err := c.Coordinator.SetServers(tt.servers); err != nil {
			t.Fatal(err)
		}
		if got := c.withServerAccounts(nil, &task.Spec{Image: tt.image}); !slices.Equal(got, tt.want) {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}
