package proc

import "testing"

func TestExpectedFilters(t *testing.T) {
	for code, want := range map[string]bool{
		"job | tee >(gzip > f)":              true,
		"job --out=>(gzip > f)":              true,
		"tee \\\n\t>(gzip > f)":              true,
		"bash -c 'job > >(gzip > f)'":        true,
		"vmstat 1 | cat & job > >(gzip > f)": true,
		"echo a | job > >(gzip > f) & wait":  true,

		"awk '$1>($2)'": false,
		"exec > >(tee log); echo a | server & job":  false,
		"exec > >(tee log); server <<< a & job":     false,
		"python3 <<E &\nserve()\nE\nawk '$1 >($2)'": false,
	} {
		if got := NewFilterWait([]string{"bash", "-c", code}).Expected; got != want {
			t.Errorf("%q: Expected = %v", code, got)
		}
	}
}

func TestMayStartJob(t *testing.T) {
	for code, want := range map[string]bool{"a && b 2>&1 |& tee >(c) &> f": false, "a & b > >(c)": true} {
		if got := mayStartJob(code); got != want {
			t.Errorf("%s: got %v, want %v", code, got, want)
		}
	}
}
