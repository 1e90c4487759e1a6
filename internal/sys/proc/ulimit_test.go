package proc

import (
	"os/exec"
	"testing"
)

func TestWrappedCommandHasTheLimits(t *testing.T) {
	script := `echo $(umask) $(ulimit -Sn) $(ulimit -Ss); test $(ulimit -Sc) = $(ulimit -Hc)`
	limits := Ulimits("UMASK=63 NOFILE=77 STACK=4194304 CORE=18446744073709551615 FUTURE=1")
	path, argv := limits.Wrap("/bin/sh", []string{"sh", "-c", script})
	out, err := (&exec.Cmd{Path: path, Args: argv}).CombinedOutput()
	if want := "0077 77 4096\n"; string(out) != want || err != nil {
		t.Errorf("got %q, %v, want %q", out, err, want)
	}
}

func TestSelect(t *testing.T) {
	const all Ulimits = "UMASK=18 CORE=0 STACK=1"
	for list, want := range map[string]Ulimits{"": all, "all": all, "NONE": "UMASK=18", "stack,AS": "UMASK=18 STACK=1", "STAK": ""} {
		if got, err := all.Select(list); got != want || (err != nil) != (want == "") {
			t.Errorf("Select(%q) = %q, %v, want %q", list, got, err, want)
		}
	}
}
