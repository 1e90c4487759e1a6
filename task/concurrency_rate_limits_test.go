package task

import (
	"strings"
	"testing"
	"time"
)

func TestReadLimit(t *testing.T) {
	for text, want := range map[string]Limit{
		"3":      {Most: 3},
		"0":      {},
		"10/s":   {Starts: 10, Per: Duration(time.Second)},
		"100/m":  {Starts: 100, Per: Duration(time.Minute)},
		"5/h":    {Starts: 5, Per: Duration(time.Hour)},
		"1/d":    {Starts: 1, Per: Duration(24 * time.Hour)},
		"10/30s": {Starts: 10, Per: Duration(30 * time.Second)},
	} {
		if got, err := ReadLimit(text); err != nil || got != want || got.String() != text {
			t.Errorf("ReadLimit(%q) = %+v (%v), want %+v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "many", "-1", "1.5", "3/", "/s", "3/x", "3/0s", "3/31d", "3/-1s", "9999999999999999999"} {
		if got, err := ReadLimit(text); err == nil {
			t.Errorf("ReadLimit(%q) = %+v, want an error", text, got)
		}
	}
}

// Limits may be hand-written, or contain fields from a newer version.
func TestParseLimit(t *testing.T) {
	for data, want := range map[string]Limit{
		`{"most":3}`:                 {Most: 3},
		`{"starts":10}`:              {Starts: 10, Per: Duration(time.Second)},
		`{"starts":5,"per":3600}`:    {Starts: 5, Per: Duration(time.Hour)},
		`{"starts":5,"per":-1}`:      {Starts: 5, Per: Duration(time.Millisecond)},
		`{"most":2,"starts":5}`:      {Starts: 5, Per: Duration(time.Second)},
		`{"most":-7}`:                {},
		`{"weather":"fine"}`:         {},
		"3\n":                        {Most: 3},
		"10/m":                       {Starts: 10, Per: Duration(time.Minute)},
		"a few":                      {},
		"":                           {},
		`{"most":"many","starts":2}`: {Starts: 2, Per: Duration(time.Second)},
	} {
		if got := ParseLimit([]byte(data)); got != want {
			t.Errorf("ParseLimit(%q) = %+v, want %+v", data, got, want)
		}
	}
	if got := string(Limit{Most: 3}.Update([]byte(`{"starts":5,"per":1,"weather":"fine"}`))); got != `{"most":3,"weather":"fine"}` {
		t.Errorf("Update = %s", got)
	}
}

func TestCheckLimit(t *testing.T) {
	for name, want := range map[string]string{"license": "", CPUs: "per-worker resource", GPUs: "per-worker resource", "a/b": "invalid limit name"} {
		if err := CheckLimit(name); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("CheckLimit(%q) = %v, want %q", name, err, want)
		}
	}
}

// A cluster-wide limit overrides a worker's offer of the same resource.
func TestDemandSplitsBetweenWorkerAndLimits(t *testing.T) {
	d := Demand{Needs: Amounts{"license": 2, "tape": 1}}
	own, taken := d.Part(func(name string) bool { return name == "license" })
	if own.Needs.String() != "cpus=1 tape=1" || taken.String() != "license=2" || d.Needs.String() != "license=2 tape=1" {
		t.Errorf("Part(%v) = %v for the worker, %v for limits", d.Needs, own.Needs, taken)
	}
}
