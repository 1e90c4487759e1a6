package filetree

import "testing"

func TestDiffer(t *testing.T) {
	const submitter = "local a 1 801 7"
	for name, tt := range map[string]struct {
		worker string
		want   bool
	}{
		"same directory":              {submitter, false},
		"directory created again":     {"local a 1 801 8", false},
		"after a reboot":              {"local a 2 802 7", false},
		"clone of the machine":        {"local b 2 801 7", true},
		"container with a bind mount": {"local b 1 801 7", false},
		"container with a volume":     {"local b 1 801 8", true},
		"private mount":               {"local a 1 2f 1", true},
		"exported by the submitter":   {"net b 2 30 7", false},
		"exported by another server":  {"net b 2 30 8", true},
		"sshfs":                       {"other b 2 30 8", false},
		"malformed":                   {"local b", false},
	} {
		if differ(submitter, tt.worker) != tt.want || differ(tt.worker, submitter) != tt.want {
			t.Errorf("%s: differ = %t", name, !tt.want)
		}
	}
}

func TestOwnDirectoryIsRecognized(t *testing.T) {
	dir := t.TempDir()
	if _, ok := parse(DirID(dir)); !ok || IsOtherDir(dir, DirID(dir)) {
		t.Errorf("the ID %q is malformed, or does not match its directory", DirID(dir))
	}
}
