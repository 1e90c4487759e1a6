package watch_test

import (
	"fmt"

	"github.com/mwqueue/mw/zkserver/internal/watch"
)

// Two standbys watch the master's znode. Each is notified of its deletion exactly once.
func Example() {
	t := watch.NewTable()
	t.Add(watch.Data, "/master", 7)
	t.Add(watch.Data, "/master", 9)
	for range 2 {
		for _, conn := range t.Fire(watch.Event{Type: watch.Deleted, Path: "/master"}) {
			fmt.Println("notify", conn)
		}
	}
	// Output:
	// notify 7
	// notify 9
}
