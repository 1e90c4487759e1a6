package task

import "testing"

func TestDemandIsMet(t *testing.T) {
	for _, tt := range []struct{ name, spec, worker, missing string }{
		{"a bare registration accepts commands", `make`, `w1:2224`, ""},
		{"a bare registration accepts handlers", `{"handler":"resize"}`, `{"slots":2}`, ""},
		{"commands", `make`, `{"handlers":[]}`, ""},
		{"no commands", `make`, `{"handlers":["resize"],"commands":false}`, "no worker runs commands"},
		{"the handler", `{"handler":"resize"}`, `{"handlers":["crop","resize"],"commands":false}`, ""},
		{"no handler", `{"handler":"resize"}`, `{"handlers":[]}`, `no worker has the handler "resize"`},
		{"the label", `{"shell":"make","on":{"disk":"ssd"}}`, `{"labels":{"arch":"arm64","disk":"ssd"}}`, ""},
		{"another value", `{"shell":"make","on":{"arch":"arm64","disk":"ssd"}}`, `{"labels":{"arch":"arm64","disk":"tape"}}`, "no worker has label disk=ssd"},
		{"no label", `{"shell":"make","on":{"disk":""}}`, `w1:2224`, "no worker has label disk="},
		{"slots, memory and a license", `{"shell":"make","needs":{"cpus":4,"mem":1073741824,"license":2}}`, `{"slots":4,"offers":{"mem":2147483648,"license":2}}`, ""},
		{"too few slots", `{"shell":"make","needs":{"cpus":5}}`, `{"slots":4}`, "no worker offers cpus=5, at most 4"},
		{"too little memory", `{"shell":"make","needs":{"mem":8589934592}}`, `{"slots":4,"offers":{"mem":2147483648}}`, "no worker offers mem=8G, at most 2G"},
		{"no license", `{"shell":"make","needs":{"license":1}}`, `w1:2224`, "no worker offers license=1"},
	} {
		spec, err := ParseSpec([]byte(tt.spec))
		if err != nil {
			t.Fatal(err)
		}
		r := ParseRegistration(ParseRegistration([]byte(tt.worker)).Encode())
		if got := spec.Demand().Missing([]Registration{r}); got != tt.missing || spec.Demand().MetBy(&r) != (got == "") {
			t.Errorf("%s: missing %q, want %q", tt.name, got, tt.missing)
		}
	}
}

func TestMissingReportsUnsatisfiableCombination(t *testing.T) {
	d := Demand{On: map[string]string{"disk": "ssd", "arch": "arm64"}}
	workers := []Registration{{Labels: map[string]string{"disk": "ssd"}}, {Labels: map[string]string{"arch": "arm64"}}}
	if got, want := d.Missing(workers), "no worker has all of label arch=arm64, label disk=ssd"; got != want {
		t.Errorf("missing %q, want %q", got, want)
	}
}

func TestAmounts(t *testing.T) {
	offers := Amounts{"license": 3, Memory: 15 << 30}
	left := offers.Less(Amounts{"license": 2, "tape": 1, CPUs: 4, Memory: -1})
	if got, want := left.String(), "license=1 mem=15G"; got != want || offers["license"] != 3 {
		t.Errorf("Less = %q, offers = %v, want %q and unchanged offers", got, offers, want)
	}
	if !left.Covers(Amounts{"license": 1, CPUs: 9}) || left.Covers(Amounts{"license": 2}) || left.Covers(Amounts{"tape": 1}) {
		t.Errorf("Covers is wrong for %v", left)
	}
	for name, n := range map[string]int64{"a b": 1, "license": 0, "": 1, Memory: 1 << 60} {
		if (Spec{Shell: "true", Needs: Amounts{name: n}}).Validate() == nil {
			t.Errorf("Validate accepted a need for %d of %q", n, name)
		}
	}
}
