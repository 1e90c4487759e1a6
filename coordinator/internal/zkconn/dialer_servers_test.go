package zkconn

import (
	"slices"
	"testing"
)

func TestDialerFollowsCurrentServers(t *testing.T) {
	var current []string
	d := New(Config{Servers: []string{"a:1"}, CurrentServers: func() []string { return current }})
	defer d.stop()
	if server, _ := d.Next(); server != "a:1" {
		t.Errorf("without current servers, Next() = %s", server)
	}
	current = []string{"b:1", "c:1", "d:1"}
	var round []string
	for range current {
		server, _ := d.Next()
		round = append(round, server)
	}
	if slices.Sort(round); !slices.Equal(round, current) {
		t.Errorf("one round tried %v, want %v", round, current)
	}
}
