package submitcmd

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestNameInGitURL(t *testing.T) {
	for _, url := range []string{
		"https://ci:secret@example.com/data/shop.git\n", "git@example.com:data/Shop.git", "example.com:data/shop",
		"ssh://git@example.com:2222/data/shop/", "/srv/data/shop/.git", "/srv/data/shop/.", "file:///srv/data/shop",
		"https://example.com/data/shop.git?token=secret", "https://example.com/org/data/_git/shop",
	} {
		if got := nameInGitURL(url); got != "data/shop" {
			t.Errorf("nameInGitURL(%q) = %q, want data/shop", url, got)
		}
	}
}

func TestSourceMatchesOtherCheckouts(t *testing.T) {
	top := t.TempDir()
	for checkout, origin := range map[string]string{"a": "git@example.com:shop.git", "b": "https://ci:a/b@example.com/shop", "c": "example.com:ads/shop"} {
		root := filepath.Join(top, checkout)
		for _, args := range [][]string{{"init", root}, {"-C", root, "remote", "add", "origin", origin}} {
			if out, err := exec.Command("git", args...).CombinedOutput(); err != nil {
				t.Fatalf("git %v: %v: %s", args, err, out)
			}
		}
	}
	source := func(dir string) directorySource {
		dir = filepath.Join(top, dir)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		s, err := sourceOfDirectory(t.Context(), dir)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	for _, tt := range []struct {
		one, other string
		want       bool
	}{
		{"a/flows", "b/flows", true},
		{"a", "b", true},
		{"a/flows", "archive/flows", true},
		{"a/flows", "c/flows", false},
		{"a", "c", false},
		{"a/sales/flows", "a/stock/flows", false},
		{"archive/flows", "archive/jobs", false},
	} {
		if got := source(tt.one).matches(source(tt.other)); got != tt.want {
			t.Errorf("%s matches %s: %v, want %v", tt.one, tt.other, got, tt.want)
		}
	}
}
