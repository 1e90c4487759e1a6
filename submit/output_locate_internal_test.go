package submit

import (
	"fmt"
	"testing"

	"github.com/mwqueue/mw/internal/data/output"
	"github.com/mwqueue/mw/task"
)

func TestSelectHolders(t *testing.T) {
	const died = "w1-0a0a0a0a"
	instances := []string{died, "w1-0b0b0b0b", "w2-0a0a0a0a", "w3-0a0a0a0a", "w4-0a0a0a0a"}
	workers := []task.Registration{
		{Addr: "a", Store: "one"}, {Addr: "a", Store: "two"}, {Addr: "a", Store: "one"},
		{Addr: "a", Store: "all", Shared: true}, {Addr: "a", Store: "all", Shared: true},
	}
	var located []location
	for i, r := range workers {
		located = append(located, location{Place: output.PlaceOf(r), instance: instances[i], store: r.Store, shared: r.Shared})
	}
	tests := []struct {
		name string
		of   task.Attempt
		want string
	}{
		{"same name or directory", task.Attempt{Worker: died, Store: "one"}, "[w1-0a0a0a0a w1-0b0b0b0b w2-0a0a0a0a]"},
		{"shared directory", task.Attempt{Worker: "w9-0a0a0a0a", Store: "all"}, "[w3-0a0a0a0a w4-0a0a0a0a]"},
		{"recorded by the master", task.Attempt{Worker: died}, "[w1-0a0a0a0a w1-0b0b0b0b w3-0a0a0a0a]"},
		{"directory on another machine", task.Attempt{Worker: "w9-0a0a0a0a", Store: "nine"}, "[]"},
	}
	for _, tt := range tests {
		names := []string{}
		for _, at := range selectHolders(tt.of, located) {
			names = append(names, at.instance)
		}
		if got := fmt.Sprint(names); got != tt.want {
			t.Errorf("%s: %s, want %s", tt.name, got, tt.want)
		}
	}
}
