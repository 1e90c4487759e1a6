package filetree

import "testing"

func TestCompare(t *testing.T) {
	const submitter = "local a 1 801 7,local a 1 801 5"
	for name, tt := range map[string]struct {
		worker string
		want   FileRelation
	}{
		"same file":                 {submitter, SameFile},
		"rotated":                   {"local a 1 801 8,local a 1 801 5", SameFile},
		"exported by the submitter": {"net b 2 30 7,net b 2 30 5", SameFile},
		"exported and rotated":      {"net b 2 30 8,net b 2 30 5", UnknownFile},
		"mounted into a container":  {"local b 1 801 7,local b 1 2f 1", SameFile},
		"clone of the machine":      {"local b 2 801 7,local b 2 801 5", OtherFile},
		"container with a volume":   {"local b 1 801 9,local b 1 801 8", OtherFile},
		"after a reboot":            {"local a 2 802 7,local a 2 802 5", UnknownFile},
		"sshfs":                     {"other b 2 30 7,other b 2 30 5", UnknownFile},
		"missing":                   {"", UnknownFile},
	} {
		if got := CompareFile(submitter, tt.worker); got != tt.want || CompareFile(tt.worker, submitter) != got {
			t.Errorf("%s: Compare = %d, want %d", name, got, tt.want)
		}
	}
}
