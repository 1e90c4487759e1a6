package task

import (
	"slices"
	"testing"
)

func TestKeyedOmitsOnlyGeneratedKeys(t *testing.T) {
	generated, block := MakeKey(), ParseHistory(0, nil)
	for i, spec := range []string{
		`{"key":"` + generated + `","shell":"true"}`,
		`{"key":"mine","shell":"true"}`,
		`{"key":"` + generated + `\"x","shell":"true"}`,
		`{"payload":{"a":1,"spec":{"key":"` + generated + `"}},"key":"mine"}`,
	} {
		block.Add(Finished{ID: Seq(i).TaskID(), Spec: Inline(spec), Status: StatusDone})
	}
	var got []Seq
	for _, f := range ParseHistory(0, block.Encode()).Keyed() {
		n, _ := f.ID.Seq()
		got = append(got, n)
	}
	if want := []Seq{1, 2, 3}; !slices.Equal(got, want) {
		t.Errorf("keyed tasks = %v, want %v", got, want)
	}
}
