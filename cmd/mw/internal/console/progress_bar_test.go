package console

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestBarFitsTheTerminal(t *testing.T) {
	half := Progress{All: 10000, Done: 4993, Failed: 7, Running: 8}
	tests := []struct {
		Progress
		perSecond float64
		columns   int
		want      string
	}{
		{half, 120, 99, " 50% [==========          ] 4993 of 10000 done, 7 failed, 8 running, 120/s, 42s left"},
		{half, 120, 79, " 50% [=====     ] 4993 of 10000 done, 7 failed, 8 running, 120/s, 42s left"},
		{half, 120, 70, " 50% 4993 of 10000 done, 7 failed, 8 running, 120/s, 42s left"},
		{half, 120, 55, " 50% 4993 of 10000 done, 7 failed, 8 running, 42s left"},
		{half, 120, 45, " 50% 4993 of 10000 done, 7 failed, 42s left"},
		{half, 120, 39, " 50% 4993 of 10000 done, 7 failed"},
		{half, 120, 20, "50%"},
		{half, 120, 0, ""},
		{Progress{All: 3}, 0, 79, "  0% [                    ] 0 of 3 done"},
		{Progress{All: 3, Done: 1, Other: 2}, 1, 79, "100% [====================] 1 of 3 done, 1.0/s, 0s left"},
		{Progress{}, 0, 79, ""},
	}
	for _, tt := range tests {
		if got := barText(tt.Progress, tt.perSecond, tt.columns); got != tt.want {
			t.Errorf("%+v in %d columns:\n%q, want\n%q", tt.Progress, tt.columns, got, tt.want)
		}
	}
}

func TestSpeedsAndTimesLeft(t *testing.T) {
	for perSecond, want := range map[float64]string{20000: "20000/s", 9.96: "10/s", 1.5: "1.5/s", 0.5: "30/min", 0.1: "6.0/min", 0.001: "3.6/h"} {
		if got := FormatRate(perSecond); got != want {
			t.Errorf("%v a second is %s, want %s", perSecond, got, want)
		}
	}
	for seconds, want := range map[float64]string{0.4: "0s", 59.4: "59s", 59.6: "1m", 4800: "1h20m", 200000: "2d", 1e12: "over 99d"} {
		if got := leftText(seconds); got != want {
			t.Errorf("%v seconds are %s, want %s", seconds, got, want)
		}
	}
}

// The rate is computed from recent completions. If tasks finish rarely, the averaging window grows.
func TestRateUsesRecentCompletions(t *testing.T) {
	start := time.Now()
	at := func(seconds int) time.Time { return start.Add(time.Duration(seconds) * time.Second) }
	var fast, slow rateEstimator
	for s := range 200 {
		fast.observe(at(s), min(s, 100)*100+max(s-100, 0)*10)
		slow.observe(at(s), s/60)
	}
	if got := fast.perSecond(at(199)); got != 10 {
		t.Errorf("after slowing from 100/s to 10/s, rate = %v, want 10", got)
	}
	if got := slow.perSecond(at(180)); got != 3./180 {
		t.Errorf("at one per minute, rate = %v, want %v", got, 3./180)
	}
	if len(fast.samples) > 40 {
		t.Errorf("%d samples are kept, want at most 40", len(fast.samples))
	}
}

// The bar never mixes with or overwrites a line of output.
func TestBarStaysBelowOutput(t *testing.T) {
	var screen strings.Builder
	b := &bottomLine{to: &screen}
	out := &aboveLine{&screen, b}
	fmt.Fprint(out, "half a ")
	b.Set("50%")
	fmt.Fprint(out, "line\n")
	fmt.Fprint(out, "more\n")
	b.Set("60%")
	b.Set("60%")
	fmt.Fprint(out, "no end")
	b.Set("70%")
	b.Set("")
	if want := "half a line\n50%" + clearLine + "more\n50%" + clearLine + "60%" + clearLine + "no end"; screen.String() != want {
		t.Errorf("the terminal gets\n%q, want\n%q", screen.String(), want)
	}
}
