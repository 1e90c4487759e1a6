package output

import (
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

func TestDirectoryHasOneID(t *testing.T) {
	dir := t.TempDir()
	ids := make([]string, 8)
	var wg sync.WaitGroup
	for i := range ids {
		wg.Go(func() {
			id, err := Identify(dir)
			if err != nil {
				t.Error(err)
			}
			ids[i] = id
		})
	}
	wg.Wait()
	for _, id := range ids {
		if id == "" || id != ids[0] {
			t.Errorf("IDs = %q", ids)
		}
	}
	if left, err := os.ReadDir(dir); len(left) != 1 {
		t.Errorf("left = %v, %v", left, err)
	}
}

// Other workers serve a worker's output from the shared directory, and remove the output after that
// worker has died.
func TestMachinesShareADirectory(t *testing.T) {
	shared := t.TempDir()
	if _, err := Identify(shared); err != nil {
		t.Fatal(err)
	}
	var stores []*Store
	for _, name := range []string{"w1", "w2"} {
		s, err := Open(Config{Dir: ShareOf(shared, name, "0a0a0a0a"), Shared: shared, Limit: 1 << 20, Total: 1 << 20, Age: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		s.SetTree("t")
		stores = append(stores, s)
	}
	a := Attempt{"t", "task-0000000001", 1}
	if err := stores[0].Write(a, "stdout", []byte("precious")); err != nil {
		t.Fatal(err)
	}
	f, err := stores[1].open(a.Task, 1, "stdout")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if b, err := io.ReadAll(f); string(b) != "precious" || err != nil {
		t.Errorf("the other machine has %q, %v", b, err)
	}
	began := time.Now()
	stores[0].sweep(began.Add(90 * time.Minute)) // also updates this worker's heartbeat, so its output must be kept
	stores[1].prune(began.Add(2 * time.Hour))
	stores[1].sweep(began.Add(2 * time.Hour))
	if _, err := os.Stat(stores[0].Path(a, "stdout")); err != nil {
		t.Errorf("removed although its worker lives: %v", err)
	}
	stores[1].sweep(began.Add(3 * time.Hour))
	if _, err := os.Stat(stores[0].Path(a, "stdout")); !os.IsNotExist(err) {
		t.Errorf("not removed: %v", err)
	}
	if err := os.Remove(filepath.Join(shared, storeFile)); err != nil {
		t.Fatal(err)
	}
	if err := stores[0].Reopen(); err == nil {
		t.Error("opened although the shared directory is not mounted")
	}
}

func TestRestoredCopySharesADirectoryWithItsOriginal(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	shared, a := t.TempDir(), Attempt{"t", "task-0000000001", 1}
	_, err := Identify(shared)
	check(err)
	open := func(name string, restores ...string) *Store {
		s, err := Open(Config{Dir: ShareOf(shared, name, "0a"), Shared: shared, Limit: 1 << 20, Total: 1 << 20, Age: time.Hour})
		check(err)
		t.Cleanup(s.Close)
		s.SetTree("t")
		check(s.SetRestores(restores))
		return s
	}
	wantOutput := func(s *Store, want string) {
		t.Helper()
		var got []byte
		if f, err := s.open(a.Task, 1, "stdout"); err == nil {
			defer f.Close()
			got, _ = io.ReadAll(f)
		}
		if string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	all := func(task.Seq) bool { return true }
	live, drill, writer := open("a"), open("b", "r1"), open("w")
	check(open("c", "r1").Write(a, "stdout", []byte("drill")))
	wantOutput(live, "")
	check(writer.Write(a, "stdout", []byte("live")))
	wantOutput(drill, "drill")
	check(drill.RemoveTasks("t", all))
	wantOutput(live, "live")
	wantOutput(drill, "live")

	check(writer.SetRestores([]string{"r1"})) // the worker has joined the restored cluster
	check(drill.RemoveTasks("t", all))
	wantOutput(writer, "")
}
