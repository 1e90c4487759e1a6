package notation

import (
	"slices"
	"strings"
	"testing"
)

func TestExpandAndCompress(t *testing.T) {
	for list, names := range map[string]string{
		"": "", "a": "a", "a,b1": "a b1", "n[08-10,12],gpu": "n08 n09 n10 n12 gpu", "n[9-11]": "n9 n10 n11", "n[2,1],n": "n2 n1 n",
	} {
		hosts, err := ExpandHosts(list)
		if got := strings.Join(hosts, " "); got != names || err != nil {
			t.Errorf("Expand(%q) = %q, %v", list, got, err)
		}
		if got := CompressHosts(hosts); got != list {
			t.Errorf("Compress(%q) = %q", hosts, got)
		}
	}
	if got, _ := ExpandHosts("r[1-2]n[1,3]-ib"); strings.Join(got, " ") != "r1n1-ib r1n3-ib r2n1-ib r2n3-ib" {
		t.Errorf("two ranges give %q", got)
	}
	for _, list := range []string{"n[", "n]", "n[]", "n[2-1]", "n[a]", "n[0-99999999]", "n[[1]]"} {
		if _, err := ExpandHosts(list); err == nil {
			t.Errorf("Expand(%q) succeeded", list)
		}
	}
}

func FuzzRoundTrip(f *testing.F) {
	f.Add("n[08-10,12]x[1-2],gpu")
	f.Fuzz(func(t *testing.T, list string) {
		hosts, _ := ExpandHosts(list)
		if again, err := ExpandHosts(CompressHosts(hosts)); err != nil || !slices.Equal(again, hosts) {
			t.Errorf("%q became %q, %v", hosts, again, err)
		}
	})
}
