package submit_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A client does not submit a task that its master would run incorrectly. The error names the
// component to upgrade.
func TestMasterMustSupportRequiredCapabilities(t *testing.T) {
	t.Parallel()
	withoutQueue := slices.DeleteFunc(task.Words(), func(word string) bool { return word == "queue" })
	lacking := task.Term{Master: "m1:1", Version: "v2", Knows: withoutQueue, Knew: task.Words()}.Encode()
	later := task.Term{Master: "m1:1", Knows: task.Words()}.Encode()
	of010 := []byte(`{"master":"m1:1","session":"0x1"}`)
	of100 := task.Term{Master: "m1:1", Version: "1.0.0", Knows: []string{"requires", task.WordSchedule}}.Encode()
	for _, test := range []struct {
		name   string
		term   []byte // the data of /assign; nil if no master has written it
		leads  bool
		byHand bool // /master was created by hand, without writing a term record
		want   string
	}{
		{name: "no master has ever run"},
		{name: "active master supports it", term: later, leads: true},
		{name: "last master supported it", term: later},
		{name: "stopped cluster of 0.1.0", term: of010},
		{name: "stopped cluster of 1.0.0", term: of100},
		{name: "last master lacked the capability", term: lacking, want: `requires "queue"`},
		{name: "active master lacks the capability", term: lacking, leads: true, want: `requires "queue", which the master at "m1:1" (mw v2) does not support: upgrade masters first`},
		{name: "manual master after a master that supported it", term: later, leads: true, byHand: true, want: `the master at "m2:1"`},
	} {
		t.Run(test.name, func(t *testing.T) {
			addr := server(t)
			s := connect(t, addr)
			if test.term != nil {
				ops := []coordinator.Op{coordinator.SetOp(task.AssignPath, test.term, coordinator.AnyVersion)}
				if test.leads && !test.byHand {
					ops = append(ops, coordinator.CreateOp(task.MasterPath, []byte("m1:1"), coordinator.Ephemeral))
				}
				if _, err := s.Multi(t.Context(), ops...); err != nil {
					t.Fatal(err)
				}
			}
			if test.byHand {
				if _, err := s.Create(t.Context(), task.MasterPath, []byte("m2:1"), coordinator.Ephemeral); err != nil {
					t.Fatal(err)
				}
			}
			_, err := open(t, addr).Submit(t.Context(), task.Spec{Shell: "true", Requires: []string{"queue"}})
			if errors.Is(err, submit.ErrNotUnderstood) != (test.want != "") || err != nil && !strings.Contains(err.Error(), test.want) {
				t.Errorf("err = %v, want %q", err, test.want)
			}
			want := 1
			if test.want != "" {
				want = 0
			}
			if n := len(shellCommands(t, s)); n != want {
				t.Errorf("there are %d tasks, want %d", n, want)
			}
		})
	}
}

// A new master takes over between the client's reads of /master and /assign.
func TestTakeoverDuringCapabilityCheck(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	if _, err := s.Create(t.Context(), task.MasterPath, []byte("m1:1"), coordinator.Ephemeral); err != nil {
		t.Fatal(err)
	}
	next := task.Term{Master: "m2:1", Knows: []string{"queue"}}
	if _, err := s.Set(t.Context(), task.AssignPath, next.Encode(), coordinator.AnyVersion); err != nil {
		t.Fatal(err)
	}
	if _, err := open(t, addr).Submit(t.Context(), task.Spec{Shell: "true", Requires: []string{"queue"}}); err != nil {
		t.Error(err)
	}
}

// A master may be active even though /assign, which holds its term record, is missing.
func TestMasterWithoutTermHasNoCapabilities(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	if _, err := s.Create(t.Context(), task.MasterPath, []byte("m1:1"), coordinator.Ephemeral); err != nil {
		t.Fatal(err)
	}
	if err := s.Delete(t.Context(), task.AssignPath, coordinator.AnyVersion); err != nil {
		t.Fatal(err)
	}
	_, err := open(t, addr).Submit(t.Context(), task.Spec{Shell: "true", Requires: []string{"queue"}})
	if !errors.Is(err, submit.ErrNotUnderstood) {
		t.Errorf("err = %v, want ErrNotUnderstood", err)
	}
}

// A task that requires no capability can be submitted to any master.
func TestPlainTaskNeedsNoCapabilities(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	if _, err := s.Campaign(t.Context(), "m1:1"); err != nil {
		t.Fatal(err)
	}
	if _, err := open(t, addr).Submit(t.Context(), task.Spec{Shell: "true"}); err != nil {
		t.Error(err)
	}
}

func TestMasterMustSupportAScheduledTask(t *testing.T) {
	t.Parallel()
	addr := server(t)
	term := task.Term{Master: "m1:1", Knows: slices.DeleteFunc(task.Words(), func(word string) bool { return word == "queue" })}
	if _, err := connect(t, addr).Set(t.Context(), task.AssignPath, term.Encode(), coordinator.AnyVersion); err != nil {
		t.Fatal(err)
	}
	_, _, err := open(t, addr).SetSchedule(t.Context(), "nightly", func(s *task.Schedule, _ bool) error {
		s.Cron, s.Spec = "0 0 * * *", task.Inline(task.Spec{Shell: "true", Requires: []string{"queue"}}.Encode())
		return nil
	})
	if !errors.Is(err, submit.ErrNotUnderstood) || !strings.Contains(err.Error(), `"queue"`) {
		t.Errorf("got %v, want an error that names the capability", err)
	}
}
