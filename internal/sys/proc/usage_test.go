package proc

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestMeasureSumsTheTreeAndCountsSharedPagesOnce(t *testing.T) {
	proc := t.TempDir()
	for pid, children := range map[string]string{"10": "11 12 ", "11": "13 ", "12": "", "13": "99 ", "20": ""} {
		for name, text := range map[string]string{
			"stat":                      fmt.Sprintf("%s (a) b) S 1 1 1 0 -1 0 0 0 0 0 10 20 30 40 20 0 1 0 5 9999 %d 0", pid, 8<<20/os.Getpagesize()),
			"smaps_rollup":              "00-ff ---p 0 00:00 0 [rollup]\nRss: 8192 kB\nPss:   3072 kB\nPss_Anon: 1 kB\n",
			"task/" + pid + "/children": children,
		} {
			path := filepath.Join(proc, pid, name)
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	for root, want := range map[int]Usage{10: {4 * time.Second, 12 << 20}, 20: {time.Second, 8 << 20}, 99: {}} {
		if got := measure(proc, root, 0); got != want {
			t.Errorf("process %d: got %+v, want %+v", root, got, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte("1 (a) S 1 1 1 0 -1 0 0 0 0 0 10 20 30 40 20 0 1 0 5 9999 7 0\nPss: 3 kB"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if u := parseStatUsage(data); u.CPU < 0 || u.Memory < 0 || parseProportionalSize(data) < 0 {
			t.Errorf("%q yields a negative amount", data)
		}
	})
}
