package foreground

import (
	"context"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// timeout(1) sends SIGTERM to the process and then immediately to its process group. The second
// SIGTERM must not abandon the cancellation.
func TestOnlySecondCtrlCAbandonsCancel(t *testing.T) {
	type press struct {
		sig   os.Signal
		after time.Duration // delay since the previous signal
	}
	tests := []struct {
		name  string
		first os.Signal
		then  []press
		deaf  bool // the service does not respond
		want  error
		took  time.Duration
	}{
		{name: "SIGTERM", first: syscall.SIGTERM, want: errUnanswered, took: 5 * time.Second},
		{name: "SIGTERM twice at once", first: syscall.SIGTERM, then: []press{{syscall.SIGTERM, 0}}, want: errUnanswered, took: 5 * time.Second},
		{name: "SIGTERM again", first: syscall.SIGTERM, then: []press{{syscall.SIGTERM, 3 * time.Second}}, want: errUnanswered, took: 5 * time.Second},
		{name: "SIGTERM and Ctrl-C", first: syscall.SIGTERM, then: []press{{os.Interrupt, time.Second}}, want: errLeft, took: time.Second},
		{name: "Ctrl-C", first: os.Interrupt, took: time.Minute},
		{name: "Ctrl-C without a service", first: os.Interrupt, deaf: true, want: errUnanswered, took: 5 * time.Second},
		{name: "terminal hangup", first: syscall.SIGHUP, then: []press{{syscall.SIGHUP, 0}}, want: errUnanswered, took: 5 * time.Second},
		{name: "Ctrl-C delivered twice", first: os.Interrupt, then: []press{{os.Interrupt, 0}}, took: time.Minute},
		{name: "Ctrl-C again", first: os.Interrupt, then: []press{{os.Interrupt, 0}, {os.Interrupt, time.Second}}, want: errLeft, took: time.Second},
		{name: "Ctrl-C and SIGTERM", first: os.Interrupt, then: []press{{syscall.SIGTERM, time.Second}}, want: errUnanswered, took: 6 * time.Second},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				signals := make(chan os.Signal, 2)
				go func() {
					for _, p := range tt.then {
						time.Sleep(p.after)
						signals <- p.sig
					}
				}()
				answered := make(chan struct{})
				if !tt.deaf {
					close(answered)
				}
				start := time.Now()
				if got := waitToGiveUp(ctx, tt.first, signals, answered); got != tt.want || time.Since(start) != tt.took {
					t.Errorf("ended with %v after %s, want %v after %s", got, time.Since(start), tt.want, tt.took)
				}
			})
		})
	}
}
