package limits

import "testing"

func TestEffective(t *testing.T) {
	defaults := ParseOwner([]byte(`{"max_running":5,"max_waiting":7}`))
	for data, want := range map[string][2]int{
		``:                                    {5, 7},
		`{"max_running":0}`:                   {0, 7},
		`{"max_running":-1,"max_waiting":9}`:  {5, 9},
		`{"max_running":"x","max_waiting":9}`: {5, 9},
	} {
		if running, waiting := ParseOwner([]byte(data)).Effective(defaults); [2]int{running, waiting} != want {
			t.Errorf("%s: got %d and %d, want %v", data, running, waiting, want)
		}
	}
}

func FuzzUpdate(f *testing.F) {
	for _, seed := range []string{``, `null`, `[1]`, `{"max_running":1,"max_waiting":2,"later":true}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, old []byte) {
		_, want := ParseOwner(old).Effective(Owner{})
		data := Owner{MaxRunning: new(3)}.Update(old)
		if running, waiting := ParseOwner(data).Effective(Owner{}); running != 3 || waiting != want {
			t.Errorf("%q became %q", old, data)
		}
	})
}
