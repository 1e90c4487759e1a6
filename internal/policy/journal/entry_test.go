package journal

import "testing"

func FuzzKeySurvivesItsText(f *testing.F) {
	f.Add("a:b#2", 3)
	f.Add("\n", 1)
	f.Add("größe", 0)
	f.Fuzz(func(t *testing.T, name string, n int) {
		want := Key{Receive, name, n}
		if got, ok := ParseKey(want.String()); ok != (want.check() == nil) || ok && got != want {
			t.Errorf("ParseKey(%q) = %v, %t", want, got, ok)
		}
	})
}
