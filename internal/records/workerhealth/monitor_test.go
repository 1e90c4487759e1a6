package workerhealth

import (
	"strings"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"
)

// Each case is a sequence of events for worker a, which has just begun failing, and its peer b. A
// third worker is idle.
//
//	"+"  b succeeds    "t"  a fails a trial    "w"  a minute passes    "c"  the third worker is failing
//	"-"  b fails       "r"  a recovers         "e"  the task of a's trial succeeds on b
func TestVerdicts(t *testing.T) {
	for _, tc := range []struct {
		name, events string
		state        State
		want         Verdict
	}{
		{"no evidence", "", Healthy, Verdict{Restricted: true}},
		{"time earns a trial", "w", Healthy, Verdict{Restricted: true, Trial: true}},
		{"successes earn a trial", "++++", Healthy, Verdict{Restricted: true, Trial: true}},
		{"no quarantine without a trial", "++++++++++++", Healthy, Verdict{Restricted: true, Trial: true}},
		{"no quarantine without later successes", "++++++++t", Suspect, Verdict{Restricted: true}},
		{"no quarantine without peers", "wtwtw", Suspect, Verdict{Restricted: true, Trial: true, Probe: true}},
		{"a worker that looks broken gets a probe", "++++t++++", Suspect, Verdict{Restricted: true, Trial: true, Probe: true}},
		{"no quarantine unless the task succeeds elsewhere", "++++t++++t++++++++", Suspect, Verdict{Restricted: true, Probe: true}},
		{"quarantine after a retry", "++++te+++", Quarantined, Verdict{Restricted: true, Probe: true}},
		{"quarantine after a probe", "++++t++++te+", Quarantined, Verdict{Restricted: true, Probe: true}},
		{"a flaky peer needs more evidence", "++++-+t++++", Suspect, Verdict{Restricted: true, Trial: true}},
		{"quarantine despite a flaky peer", "++++-+t++++te+++++++", Quarantined, Verdict{Restricted: true, Probe: true}},
		{"the peer fails too", "+-+-+-", Healthy, Verdict{}},
		{"one failure of the peer is no excuse", "-", Healthy, Verdict{Restricted: true}},
		{"old failures expire", "---w", Healthy, Verdict{Restricted: true, Trial: true}},
		{"most workers fail", "c", Healthy, Verdict{}},
		{"most workers are broken", "c++++te+++", Quarantined, Verdict{Restricted: true, Probe: true}},
		{"recovery", "++++te+++r", Healthy, Verdict{}},
	} {
		var m Monitor
		var a, b, c Worker
		now := time.Unix(1e9, 0)
		m.SetFailing(&a, true, now)
		for _, event := range " " + tc.events {
			switch event {
			case '+':
				m.Observe(&b, 1, 0, now)
			case '-':
				m.Observe(&b, 0, 1, now)
			case 't':
				a.BeginTrial(now)
				m.TrialFailed(&a)
			case 'e':
				m.Observe(&b, 1, 0, now)
				a.Blame()
			case 'r':
				m.SetFailing(&a, false, now)
			case 'c':
				m.SetFailing(&c, true, now)
			case 'w':
				now = now.Add(time.Minute)
			}
			for _, w := range []*Worker{&a, &b, &c} {
				m.Count(w, true, now)
			}
			m.Assess(&a, now)
		}
		if got, want := m.Brakes(&a), tc.name == "recovery"; got != want {
			t.Errorf("%s: Brakes = %v, want %v", tc.name, got, want)
		}
		if a.State() != tc.state || a.Verdict != tc.want {
			t.Errorf("%s: got %q %+v, want %q %+v", tc.name, a.State(), a.Verdict, tc.state, tc.want)
		}
	}
}

func TestProbesBackOff(t *testing.T) {
	var m Monitor
	var a Worker
	now := time.Unix(1e9, 0)
	a.Quarantine(now)
	for _, seconds := range []time.Duration{10, 20, 40, 80, 160, 300, 300} {
		m.Count(&a, true, now)
		next := m.Assess(&a, now)
		if got := next.Sub(now); got != seconds*time.Second {
			t.Fatalf("next probe in %v, want %d s", got, seconds)
		}
		now = next
		if got, want := a.MayRisk(now), seconds == 300; got != want {
			t.Errorf("after %d s: MayRisk = %v, want %v", seconds, got, want)
		}
		a.BeginTrial(now)
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"state":"quarantined","reason":"\u001b[2Ja\nb"}`))
	f.Add(Record{Unhealthy, strings.Repeat("é", 5000)}.Encode())
	f.Add([]byte(`{"state":7}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		r := Parse(data)
		if strings.ContainsFunc(r.Reason, unicode.IsControl) || utf8.RuneCountInString(r.Reason) > maxReason {
			t.Errorf("reason %q is not a short, printable line", r.Reason)
		}
		if again := Parse(r.Encode()); again != r {
			t.Errorf("%+v became %+v", r, again)
		}
	})
}
