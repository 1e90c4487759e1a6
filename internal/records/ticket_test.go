package records

import (
	"path"
	"testing"
)

func FuzzParse(f *testing.F) {
	for _, text := range []string{"auto/1-ab12cd34", "gpu/20-ab12cd34-min", "auto/0-a", "auto/01-a", "auto/1-a/../..", "auto", ""} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, ok := ParseTicket(text)
		if dir, _ := path.Split(got.Path()); ok && (got.String() != text || dir != TicketDir(got.Pool)+"/") {
			t.Errorf("Parse(%q) = %+v, with the path %s", text, got, got.Path())
		}
	})
}
