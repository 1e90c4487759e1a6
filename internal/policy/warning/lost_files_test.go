package warning

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestTruncatedRecordStillShowsLoss(t *testing.T) {
	for n := 200; n < 300; n++ {
		before := strings.Repeat("x", n) + "; "
		for _, a := range []task.Attempt{{Error: before + FilesNotKept}, {Warning: before + UnreadableFilesPhrase}} {
			if short := (task.Finished{Last: a}).Short().Short(); LostFiles(short.Last) == "" {
				t.Fatalf("the history keeps only %+v", short.Last)
			}
		}
	}
}

func TestLongOverfullHistoryBlockStillShowsLoss(t *testing.T) {
	noise := func(n int) (text string) {
		for len(text) < n {
			text += rand.Text()
		}
		return text
	}
	h := task.ParseHistory(0, nil)
	for n := range task.Seq(task.HistoryBlock) {
		a := task.Attempt{Worker: noise(256), Addr: noise(256), Store: noise(256), Signal: noise(256), Error: noise(256)}
		Add(&a, task.Warning{Code: UnreadableFiles, Message: noise(256)})
		spec := task.Spec{Shell: "true", Key: noise(990)}
		a.Steps = []byte(`"` + noise(2000) + `"`)
		h.Add(task.Finished{ID: n.TaskID(), Spec: task.Inline(spec.Encode()), Status: task.StatusDone, Attempts: 1, Last: a})
	}
	if a := task.ParseHistory(0, h.Encode()).Tasks()[0].Last; a.Worker != "" || LostFiles(a) == "" {
		t.Errorf("got %+v, want only the sizes and the loss", a)
	}
}
