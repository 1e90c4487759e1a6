package submit

import (
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/task"
)

// Each case makes one change to a task that could otherwise start immediately.
func TestReasons(t *testing.T) {
	now := time.Date(2027, 1, 5, 14, 3, 0, 0, time.Local)
	const w1, w2 = "w1-0a0a0a0a", "w2-0b0b0b0b"
	ids := []task.ID{"task-0000000041", "task-0000000044", "task-0000000057"}
	// This helper assigns tasks with the given requirements to the first worker.
	has := func(o *Outlook, needs task.Amounts, ids ...task.ID) {
		o.Workers[0].Assigned = ids
		for _, id := range ids {
			o.Others[id] = Task{ID: id, Spec: task.Spec{Needs: needs}}
		}
	}
	tests := []struct {
		name   string
		change func(*Outlook)
		want   []Reason
		worker string // expected result of WhyNot
	}{
		{"nothing", func(*Outlook) {}, nil, ""},
		{"assigned", func(o *Outlook) { o.Task.State, o.Leads = StateAssigned, false }, nil, ""},
		{"held", func(o *Outlook) { o.Task.State = StateHeld }, []Reason{{Obstacle: Held, Text: "the task is held and does not start until it is released", Task: "task-0000000060"}}, ""},
		{"running dependency", func(o *Outlook) {
			o.After = []Task{{ID: ids[0], State: StateAssigned, Running: true, Worker: w1}}
		},
			[]Reason{{Obstacle: Behind, Text: "waits for its dependency 41, which is running on " + w1}}, ""},
		{"running array", func(o *Outlook) {
			o.After = []Task{{ID: ids[0], State: StateAssigned, Running: true}}
		},
			[]Reason{{Obstacle: Behind, Text: "waits for its dependency 41, which is running"}}, ""},
		{"cancelled array", func(o *Outlook) { o.After = []Task{{ID: ids[0], State: StateCancelling}} },
			[]Reason{{Obstacle: Behind, Text: "waits for its dependency 41, which is being cancelled"}}, ""},
		{"several dependencies", func(o *Outlook) {
			o.After = []Task{{ID: ids[0], State: StateHeld}, {ID: ids[1]}, {ID: ids[2]}}
		},
			[]Reason{{Obstacle: Behind, Text: "waits for its dependency 41, which is held, and for 44, 57", Task: ids[0]}}, ""},
		{"retry backoff", func(o *Outlook) {
			o.Task.Again, o.Task.Attempts, o.Task.Spec.Retries = now.Add(20*time.Second), 2, 4
			o.Task.Last = task.Attempt{Outcome: task.OutcomeFailed, Exit: 4, Charged: 2}
		}, []Reason{{Obstacle: BacksOff, Text: "failed with exit code 4: retry at 14:03:20 (attempt 3 of 5)"}}, ""},
		{"retry backoff after declined attempts", func(o *Outlook) {
			o.Task.Again, o.Task.Attempts, o.Task.Spec.Retries = now.Add(20*time.Second), 4, 2
			o.Task.Last = task.Attempt{Outcome: task.OutcomeFailed, Exit: 4, Charged: 2}
		}, []Reason{{Obstacle: BacksOff, Text: "failed with exit code 4: retry at 14:03:20 (retry 2 of 2)"}}, ""},
		{"backoff elapsed", func(o *Outlook) { o.Task.Again = now }, nil, ""},
		{"submitted for later", func(o *Outlook) { o.Task.Spec.At = now.Add(24 * time.Hour) },
			[]Reason{{Obstacle: NotYet, Text: "the task is scheduled to start at 2027-01-06 14:03:00 " + now.Format("-07:00")}}, ""},
		{"no master", func(o *Outlook) { o.Leads = false }, []Reason{{Obstacle: NoMaster, Text: "no master is active: the task waits until a master starts"}}, ""},
		{"the worker is gone", func(o *Outlook) { o.Workers[0].Alive = false }, []Reason{{Obstacle: NoWorker, Text: "no worker is registered: the task waits until a worker starts"}}, "it is no longer registered"},
		{"the worker is shutting down", func(o *Outlook) { o.Workers[0].Draining = true }, []Reason{{Obstacle: NoWorker, Text: "no worker accepts new tasks: 1 is shutting down"}}, "it is shutting down"},
		{"the worker is drained", func(o *Outlook) { o.Workers[0].Drained = true }, []Reason{{Obstacle: NoWorker, Text: "no worker accepts new tasks: 1 is drained", Worker: w1}}, "it is drained"},
		{"the worker that has the label is drained", func(o *Outlook) {
			o.Task.Spec.On = map[string]string{"disk": "ssd"}
			o.Workers = append(o.Workers, Worker{Instance: w2, Alive: true, Drained: true, Registration: task.Registration{Slots: 2, Labels: o.Task.Spec.On}})
		}, []Reason{{Obstacle: NoWorker, Text: "the only worker that can run the task is drained", Worker: w2}}, "it lacks label disk=ssd"},
		{"the worker that serves the queue is drained", func(o *Outlook) {
			o.Workers = append(o.Workers, o.Workers[0], o.Workers[0])
			o.Workers[0].Queues, o.Workers[1].Drained, o.Workers[2].Drained = []string{"gpu"}, true, true
		}, []Reason{{Obstacle: NoWorker, Text: "all 2 workers that can run the task are drained", Worker: w1}}, "it serves only these queues: gpu"},
		{"another queue", func(o *Outlook) { o.Workers[0].Queues = []string{"gpu", "web"} }, []Reason{{Obstacle: NotServed, Text: "no worker serves queue default", Queue: "default"}}, "it serves only these queues: gpu, web"},
		{"the worker that has the label serves another queue", func(o *Outlook) {
			o.Task.Spec.On = map[string]string{"disk": "ssd"}
			o.Workers = append(o.Workers, Worker{Instance: w2, Alive: true, Registration: task.Registration{Slots: 2, Labels: o.Task.Spec.On, Queues: []string{"gpu"}}})
		}, []Reason{{Obstacle: NotServed, Text: "no worker that meets the task's requirements serves queue default", Queue: "default"}}, "it lacks label disk=ssd"},
		{"the worker that has the slots serves another queue", func(o *Outlook) {
			o.Task.Spec.Needs = task.Amounts{task.CPUs: 8}
			o.Workers = append(o.Workers, Worker{Instance: w2, Alive: true, Registration: task.Registration{Slots: 8, Queues: []string{"gpu"}}})
		}, []Reason{{Obstacle: NotServed, Text: "no worker that meets the task's requirements serves queue default", Queue: "default"}}, "it does not offer cpus=8, at most 2"},
		{"the worker that has the label is shutting down", func(o *Outlook) {
			o.Task.Spec.On = map[string]string{"disk": "ssd"}
			o.Workers = append(o.Workers, Worker{Instance: w2, Alive: true, Registration: task.Registration{Slots: 2, Labels: o.Task.Spec.On}})
			o.Workers[1].Draining = true
		}, []Reason{{Obstacle: NotMet, Text: "no available worker for queue default has label disk=ssd"}}, "it lacks label disk=ssd"},
		{"no commands", func(o *Outlook) { o.Workers[0].Commands = new(bool) }, []Reason{{Obstacle: NotMet, Text: "no worker runs commands"}}, "it does not run commands"},
		{"no handler", func(o *Outlook) { o.Task.Spec, o.Workers[0].Handlers = task.Spec{Handler: "resize"}, []string{} },
			[]Reason{{Obstacle: NotMet, Text: `no worker has the handler "resize"`}}, `it lacks the handler "resize"`},
		{"no label", func(o *Outlook) { o.Task.Spec.On = map[string]string{"disk": "ssd"} }, []Reason{{Obstacle: NotMet, Text: "no worker has label disk=ssd"}}, "it lacks label disk=ssd"},
		{"more memory than any worker has", func(o *Outlook) {
			o.Task.Spec.Needs, o.Workers[0].Offers = task.Amounts{task.Memory: 64 << 30}, task.Amounts{task.Memory: 4 << 30}
		}, []Reason{{Obstacle: NotMet, Text: "no worker offers mem=64G, at most 4G"}}, "it does not offer mem=64G, at most 4G"},
		{"an undefined resource", func(o *Outlook) { o.Task.Spec.Needs = task.Amounts{"smtp": 1} }, []Reason{{
			Obstacle: NotMet, Text: `no worker offers smtp=1; "mw limit set smtp N" defines a limit`,
		}}, "it does not offer smtp=1"},
		{"an old worker", func(o *Outlook) { o.Workers[0].Knows = []string{"requires"}; o.Task.Spec.Requires = []string{"stdin"} },
			[]Reason{{Obstacle: NotMet, Text: `no worker supports "stdin": upgrade a worker`}}, `it does not support "stdin", which the task requires`},
		{"no slot", func(o *Outlook) { has(o, nil, ids[:2]...) }, []Reason{{Obstacle: NoRoom, Text: "waits for a slot: 2 of 2 in use by 41, 44"}}, "it has no free slot"},
		{"a slot", func(o *Outlook) { has(o, nil, ids[0]) }, nil, ""},
		{"other tasks need the same", func(o *Outlook) {
			o.Task.Spec.Needs, o.Workers[0].Offers = task.Amounts{"license": 2}, task.Amounts{"license": 3, "seat": 1}
			has(o, task.Amounts{"license": 2}, ids[0])
		}, []Reason{{Obstacle: InUse, Text: "waits for license=2: 2 of 3 in use by 41"}}, "its free capacity is only license=1"},
		{"memory and slots are in use", func(o *Outlook) {
			o.Task.Spec.Needs, o.Workers[0].Offers = task.Amounts{task.Memory: 8 << 30}, task.Amounts{task.Memory: 16 << 30}
			has(o, task.Amounts{task.Memory: 5 << 30}, ids[:2]...)
		}, []Reason{{Obstacle: InUse, Text: "waits for mem=8G: 10G of 16G in use by 41, 44"}, {Obstacle: NoRoom, Text: "waits for a slot: 2 of 2 in use by 41, 44"}}, "its free capacity is only cpus=0 mem=6G"},
		{"too few slots are free", func(o *Outlook) { o.Task.Spec.Needs = task.Amounts{task.CPUs: 2}; has(o, nil, ids[0]) },
			[]Reason{{Obstacle: InUse, Text: "waits for 2 slots: 1 of 2 in use by 41"}}, "its free capacity is only cpus=1"},
		{"enough is free, but on two workers", func(o *Outlook) {
			o.Task.Spec.Needs = task.Amounts{task.CPUs: 2}
			has(o, nil, ids[0])
			o.Workers = append(o.Workers, Worker{Instance: w2, Alive: true, Registration: task.Registration{Slots: 2}, Assigned: ids[1:2]})
		}, []Reason{{Obstacle: InUse, Text: "waits for 2 slots on one worker: 2 of 4 in use by 41, 44"}}, "its free capacity is only cpus=1"},
		{"each worker lacks something else", func(o *Outlook) {
			o.Task.Spec.Needs, o.Workers[0].Offers = task.Amounts{"license": 1, "tape": 1}, task.Amounts{"license": 1, "tape": 1}
			o.Workers = append(o.Workers, o.Workers[0])
			o.Workers[1].Assigned, o.Others[ids[1]] = ids[1:2], Task{ID: ids[1], Spec: task.Spec{Needs: task.Amounts{"tape": 1}}}
			has(o, task.Amounts{"license": 1}, ids[0])
		}, []Reason{{Obstacle: InUse, Text: "waits for license=1 tape=1 on one worker: partly in use by 41, 44"}}, "its free capacity is only license=0"},
		{"a suspect", func(o *Outlook) { has(o, nil, ids[0]); o.Task.Last.Deaths = 2 },
			[]Reason{{Obstacle: RunsAlone, Text: "2 workers died running it, so it must run alone: no worker is idle"}}, "it is running 41"},
		{"a suspect and an idle worker", func(o *Outlook) { o.Task.Last.Deaths = 2 }, nil, ""},
		{"a suspect, and half of the workers have one", func(o *Outlook) {
			o.Workers = append(o.Workers, o.Workers[0])
			has(o, nil, ids[0])
			o.Others[ids[0]] = Task{ID: ids[0], Last: task.Attempt{Deaths: 2}}
			o.Task.Last.Deaths = 3
		}, []Reason{{Obstacle: RunsAlone, Text: "3 workers died running it, so it must run alone: 41 is ahead of it"}}, "it is running 41"},
		{"the worker has a suspect", func(o *Outlook) {
			has(o, nil, ids[0])
			o.Others[ids[0]] = Task{ID: ids[0], Last: task.Attempt{Deaths: 2}}
		},
			[]Reason{{Obstacle: NoRoom, Text: "waits for a slot: 2 of 2 in use by 41, which must run alone"}}, "it is running 41, which must run alone"},
		{"the worker is reserved", func(o *Outlook) { o.Reserved, o.ReservedFor = w1, ids[0] },
			[]Reason{{Obstacle: Reserved, Text: w1 + " has free capacity, but it is reserved for 41", Task: ids[0], Worker: w1}}, "its free capacity is reserved for 41"},
		{"paused", func(o *Outlook) { o.Queue.Paused = true }, []Reason{{Obstacle: QueuePaused, Text: "queue default is paused", Queue: "default"}}, ""},
		{"full", func(o *Outlook) { o.Queue.Most, o.Running = 1, 1; has(o, nil, ids[0]) }, []Reason{{Obstacle: QueueFull, Text: "waits for queue default: 1 of 1 in use by 41"}}, ""},
		{"not full", func(o *Outlook) { o.Queue.Most, o.Running = 3, 2 }, nil, ""},
		{"not counted", func(o *Outlook) { o.Queue.Most, o.Running = 3, -1 }, nil, ""},
		{"several", func(o *Outlook) {
			o.Task.State, o.Queue.Paused = StateHeld, true
			has(o, nil, ids[:2]...)
		}, []Reason{
			{Obstacle: Held, Text: "the task is held and does not start until it is released", Task: "task-0000000060"},
			{Obstacle: QueuePaused, Text: "queue default is paused", Queue: "default"},
			{Obstacle: NoRoom, Text: "waits for a slot: 2 of 2 in use by 41, 44"},
		}, "it has no free slot"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			o := Outlook{
				Task: Task{ID: "task-0000000060", State: StateWaiting, Spec: task.Spec{Shell: "true"}}, Leads: true, Others: make(map[task.ID]Task),
				Workers: []Worker{{Instance: w1, Alive: true, Registration: task.Registration{Slots: 2}}},
			}
			tt.change(&o)
			got := o.Reasons(now)
			if !slices.Equal(got, tt.want) {
				t.Errorf("reasons = %+v, want %+v", got, tt.want)
			}
			for _, r := range got {
				if n := len(r.Text); n > 69 { // the width available in "mw status" and "mw explain"
					t.Errorf("%q is %d characters long", r.Text, n)
				}
			}
			if why := o.WhyNot(o.Workers[0]); why != tt.worker {
				t.Errorf("WhyNot = %q, want %q", why, tt.worker)
			}
		})
	}
}

func TestLimitText(t *testing.T) {
	now := time.Date(2027, 1, 5, 14, 3, 0, 0, time.Local)
	license := task.LimitState{Name: "license", Limit: task.Limit{Most: 3}, Used: 3, By: []task.ID{"task-0000000041", "task-0000000044", "task-0000000057"}}
	free, kept, unknown, many := license, license, license, license
	free.Used, free.By = 2, free.By[:2]
	kept.Used, kept.Kept, kept.KeptFor = 0, 3, "task-0000000050"
	unknown.Used = -1
	for range 10 {
		many.By = append(many.By, "task-0000000099")
	}
	api := task.LimitState{Name: "api", Limit: task.Limit{Starts: 10, Per: task.Duration(time.Second)}, Used: 10, Next: now.Add(19500 * time.Millisecond)}
	tomorrow := api
	tomorrow.Next = now.Add(24 * time.Hour)
	for _, tt := range []struct {
		l    task.LimitState
		n    int64
		want string
	}{
		{license, 1, "waits for license: 3 of 3 in use by 41, 44, 57"},
		{license, 5, "waits for license: the task needs 5, but the limit is 3"},
		{free, 1, ""},
		{free, 2, "waits for license=2: 2 of 3 in use by 41, 44"},
		{kept, 1, "waits for license: 3 of 3 are reserved for 50, which is ahead of it"},
		{unknown, 1, ""},
		{many, 1, "waits for license: 3 of 3 in use by 41, 44, 57, 99, 99, 99, …"},
		{api, 1, "waits for api: 10 starts a second, the next at 14:03:20"},
		{api, 4, "waits for api: the task needs 4 units, and 10 of 10/s are used; more are free at 14:03:20"},
		{tomorrow, 1, "waits for api: 10 starts a second, the next at 2027-01-06 14:03:00"},
	} {
		if got := limitText(tt.l, "task-0000000060", tt.n, now); got != tt.want {
			t.Errorf("%+v, %d needed: %q, want %q", tt.l, tt.n, got, tt.want)
		}
	}
	if got := limitText(kept, kept.KeptFor, 3, now); got != "" {
		t.Errorf("limitText for the holder of the reservation = %q, want none", got)
	}
}

// The client's own reads show a paused queue and a busy worker.
func TestSchedulerDecidesReasons(t *testing.T) {
	const paused, busy = "queue default is paused", "waits for a slot: 1 of 1 in use by 1"
	for cause, want := range map[placement.Cause]string{
		"":                    busy,
		"from-a-newer-master": busy,
		placement.NoCapacity:  busy,
		placement.OwnerLimit:  "waits for its owner's limit on running tasks",
	} {
		w := Worker{Instance: "w", Alive: true, Registration: task.Registration{Slots: 1}, Assigned: []task.ID{"task-0000000001"}}
		o := Outlook{Task: Task{State: StateWaiting}, Leads: true, Workers: []Worker{w}, Queue: task.Queue{Paused: true}}
		if cause != "" {
			o.place.Causes = []placement.Cause{cause}
		}
		var got []string
		for _, r := range o.Reasons(time.Now()) {
			got = append(got, r.Text)
		}
		if !slices.Equal(got, []string{paused, want}) {
			t.Errorf("cause %q: reasons = %q, want %q and %q", cause, got, paused, want)
		}
	}
}

// The client's own reads show an idle worker.
func TestSchedulerDecidesWhyNot(t *testing.T) {
	for cause, want := range map[placement.Cause]string{
		"":                     "",
		placement.OnlyChildren: "it takes only child tasks, because too many of its tasks wait for other tasks",
		placement.NoCapacity:   "it has too little free capacity",
		"newer":                `the master reports the cause "newer"`,
	} {
		w := Worker{Instance: "w", Alive: true, Registration: task.Registration{Slots: 1}}
		o := Outlook{Task: Task{State: StateWaiting}, Leads: true, Workers: []Worker{w}}
		o.place.Workers = map[string]placement.Cause{"w": cause}
		if got := o.WhyNot(w); got != want {
			t.Errorf("cause %q: WhyNot = %q, want %q", cause, got, want)
		}
	}
}
