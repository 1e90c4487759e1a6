package library

import (
	"errors"
	"fmt"
	"testing"

	"github.com/mwqueue/mw/internal/api"
)

func TestGapsDoNotDependOnElementNumbers(t *testing.T) {
	// The elements are numbered 0, 5, 10 and 15.
	d := api.DependencyResult{WithoutResult: 2, Elements: []api.JobElementResult{
		{Index: 0, Position: new(0), Result: []byte("a")},
		{Index: 10, Position: new(2), Result: []byte("c")},
	}}
	out, err := placeElements(d)
	if got := fmt.Sprintf("%q", out.Results); err != nil || got != `["a" "" "c" ""]` || out.Indexes[2] != 10 {
		t.Errorf("got %s with the numbers %v: %v", got, out.Indexes, err)
	}

	d.Elements[0].Position, d.Elements[1].Position = nil, nil // as from a master of 1.6.0
	if _, err := placeElements(d); !errors.Is(err, errNoPositions) {
		t.Errorf("with gaps and without positions: got %v", err)
	}
	d.WithoutResult = 0
	if out, err := placeElements(d); err != nil || fmt.Sprintf("%q", out.Results) != `["a" "c"]` {
		t.Errorf("without gaps and positions: got %q and %v", out.Results, err)
	}
}
