package servercmd

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestStoppedServerWaitsBrieflyForItsClients(t *testing.T) {
	for connected, want := range map[time.Duration]time.Duration{0: 0, clientGrace / 2: clientGrace / 2, time.Hour: clientGrace} {
		synctest.Test(t, func(t *testing.T) {
			running, signal := context.WithCancel(t.Context())
			began := time.Now()
			serving, stop := outlastClients(running, func() int { return int(max(0, connected-time.Since(began))) })
			defer stop()
			signal()
			<-serving.Done()
			if got := time.Since(began); got != want {
				t.Errorf("with clients that stay for %s, the server stops after %s, want %s", connected, got, want)
			}
		})
	}
}
