package seal

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"maps"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

var key = Key("0123456789abcdef0123456789abcdef")

// stored returns the spec as a worker would parse it.
func stored(t *testing.T, data []byte) task.Spec {
	t.Helper()
	spec, err := task.ParseSpec(data)
	if err != nil {
		t.Fatal(err)
	}
	return spec
}

func TestSealCoversWhatRuns(t *testing.T) {
	sealed := key.Seal(task.Spec{
		Owner: "ann", Shell: "make", Env: map[string]string{"A": "<1>"}, Payload: json.RawMessage(`{ "a": 1.0 }`),
		After: []task.After{{Task: "task-0000000001"}}, Array: &task.Array{Count: 2, Values: []int{0}},
	}, [][]byte{[]byte("1\n2\n")}, NewTokenID("t"))
	for change, want := range map[string]error{
		`{}`: nil,
		`{"key":"k","priority":3,"queue":"q","retries":2,"timeout":5,"held":true,"retry_of":"task-0000000002"}`: nil,
		`{"array":{"together":1,"chosen":true},"after":[]}`:                                                     nil,

		`{"seal":""}`:                            ErrUnsealed,
		`{"seal":"AAAA"}`:                        ErrInvalid,
		`{"owner":"bob"}`:                        ErrInvalid,
		`{"shell":"make clean"}`:                 ErrInvalid,
		`{"argv":["make"]}`:                      ErrInvalid,
		`{"handler":"h"}`:                        ErrInvalid,
		`{"payload":{"a":2}}`:                    ErrInvalid,
		`{"name":"n"}`:                           ErrInvalid,
		`{"env":{"B":"2"}}`:                      ErrInvalid,
		`{"secrets":{"B":"b"}}`:                  ErrInvalid,
		`{"dir":"/d"}`:                           ErrInvalid,
		`{"stdin":"x"}`:                          ErrInvalid,
		`{"interpreter":"zsh"}`:                  ErrInvalid,
		`{"dir_id":"d"}`:                         nil,
		`{"path_prefix":"/p"}`:                   ErrInvalid,
		`{"array":{"first":7}}`:                  ErrInvalid,
		`{"array":{"values":[]}}`:                ErrInvalid,
		`{"hook_of":"task-0000000002"}`:          ErrInvalid,
		`{"after":[{"task":"task-0000000002"}]}`: ErrInvalid,
	} {
		spec := stored(t, sealed.Encode())
		if err := json.Unmarshal([]byte(change), &spec); err != nil {
			t.Fatal(err)
		}
		if err := key.Verify(spec); !errors.Is(err, want) {
			t.Errorf("after the change %s: got %v, want %v", change, err, want)
		}
	}
	for _, other := range []Key{nil, Key("another key")} {
		if other.Verify(sealed) == nil {
			t.Errorf("the key %q verifies the seal of another key", other)
		}
	}
	if Key(nil).Verify(Key(nil).Seal(sealed, nil, TokenID{})) == nil {
		t.Error("a cluster without a key verifies a seal")
	}
	sum := sha256.Sum256([]byte("1\n2\n"))
	if !CoversValues(sealed.Seal, 0, sum) || CoversValues(sealed.Seal, 1, sum) || CoversValues(sealed.Seal, 0, sha256.Sum256([]byte("1\n3\n"))) {
		t.Error("the seal does not cover exactly the submitted values")
	}
}

func TestScheduledTasksAndTheirHooksInheritTheSeal(t *testing.T) {
	spec := task.Spec{Shell: "backup", OnSuccess: &task.Spec{Shell: "ok", Name: "named"}, OnFailure: &task.Spec{Shell: "alert"}}
	schedule := key.SealSchedule("nightly", task.Schedule{Cron: "@daily", Spec: task.InlineSpec(spec.Encode())}, "ann", NewTokenID("t"))
	run := stored(t, schedule.TaskOf("nightly"))
	if err := key.Verify(run); err != nil || run.Owner != "ann" {
		t.Fatalf("the scheduled task of %q: %v", run.Owner, err)
	}
	retry := run.Again("task-0000000007")
	for _, status := range []task.Status{task.StatusDone, task.StatusFailed, task.StatusExpired} {
		hook := stored(t, retry.Hook("task-0000000008", status, 3, task.Attempt{Exit: 2}))
		if err := errors.Join(key.Verify(hook), key.Verify(hook.Again("task-0000000009"))); err != nil {
			t.Errorf("the hook for the state %s: %v", status, err)
		}
		for _, name := range []string{"MW_ENDED_ID", "MW_ENDED_NAME", "MW_ENDED_STATE", "MW_ENDED_EXIT", "MW_ENDED_ATTEMPTS", "OTHER"} {
			changed := hook
			changed.Env = maps.Clone(hook.Env)
			if changed.Env[name] = "other text"; key.Verify(changed) == nil {
				t.Errorf("the hook's seal does not cover %s", name)
			}
		}
	}
}

func TestRenewSealsOnlyTheCopyOfAVerifiedTask(t *testing.T) {
	original := key.Seal(task.Spec{Owner: "ann", Shell: "load", After: []task.After{{Task: "task-0000000001"}}, At: time.Unix(1, 0)}, nil, NewTokenID("t"))
	retry := original.Again("task-0000000002")
	retry.After = []task.After{{Task: "task-0000000003"}}
	if err := key.Verify(key.Renew(retry, original)); err != nil {
		t.Error(err)
	}
	changed := retry
	if changed.Shell = "other"; key.Verify(key.Renew(changed, original)) == nil {
		t.Error("a changed command was sealed")
	}
	if original.After = []task.After{{Task: "task-0000000009"}}; key.Verify(key.Renew(retry, original)) == nil {
		t.Error("the retry of an unverified task was sealed")
	}
}

func FuzzVerify(f *testing.F) {
	f.Add("AAAA.BBBB.CCCC", uint8(0))
	f.Fuzz(func(t *testing.T, seal string, block uint8) {
		CoversValues(seal, int(block), [sha256.Size]byte{})
		if key.Verify(task.Spec{Owner: "ann", Shell: "true", Seal: seal}) == nil {
			t.Errorf("%q is a valid seal", seal)
		}
	})
}
