package submit

import (
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// The definition of each large candidate costs a read.
func TestHistorySearchOmitsLargeSpecsOfOtherHandlers(t *testing.T) {
	payload, long := []byte(`"`+strings.Repeat("x", 3000)+`"`), strings.Repeat("h", 3000)
	block := task.ParseHistory(0, nil)
	for n, handler := range []string{"few", "many", long} {
		spec := task.Spec{Handler: handler, Payload: payload}
		f := task.Finished{ID: task.Seq(n).TaskID(), Spec: task.Inline(spec.Encode()), Status: task.StatusDone}
		block.Add(f.ShortWith(make(records.DefinitionParts)))
	}
	var got []task.ID
	for _, f := range mayCallHandler(block, "few") {
		got = append(got, f.ID)
	}
	// The long handler is stored outside the block, so only its definition can rule it out.
	if want := []task.ID{task.Seq(0).TaskID(), task.Seq(2).TaskID()}; !slices.Equal(got, want) {
		t.Errorf("the candidates are %v, want %v", got, want)
	}
}
