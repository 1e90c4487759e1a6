package output

import (
	"os"
	"testing"
	"time"
)

// An attempt removes stale files only if the index shows that some may exist.
func TestFileIndex(t *testing.T) {
	s, err := Open(Config{Dir: t.TempDir(), Limit: 1 << 20, Total: 1 << 20, Age: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	a, b, c := Attempt{"t", "task-0000000001", 1}, Attempt{"t", "task-0000000002", 1}, Attempt{"t", "task-0000000003", 1}
	may := func(when string, want ...bool) {
		t.Helper()
		for i, a := range []Attempt{a, b, c} {
			if got := s.index.mayHaveFiles(a.file("")); got != want[i] {
				t.Errorf("%s: mayHaveFiles(%s) = %v, want %v", when, a.Task, got, want[i])
			}
		}
	}
	may("before the first listing", true, true, true)
	if err := s.Write(a, "stdout", []byte("text")); err != nil {
		t.Fatal(err)
	}
	ended := s.Begin(b)
	s.prune(time.Now())
	may("a has a file, b runs", true, true, false)
	s.Path(c, "stdout")
	ended()
	s.prune(time.Now())
	may("b and c have ended without one", true, false, false)
	s.Begin(a)()
	if _, err := os.Stat(s.Path(a, "stdout")); err == nil {
		t.Error("the file of the earlier attempt is there")
	}

	listing := s.index.begin(s.runningPrefixes)
	if err := s.Reopen(); err != nil {
		t.Fatal(err)
	}
	s.index.end(listing, nil)
	may("after a listing that began before Reopen", true, true, true)
}
