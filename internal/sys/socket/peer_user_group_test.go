package socket

import "testing"

func TestBelongsTo(t *testing.T) {
	const ann = "ann:x:1000:100:Ann:/home/ann:/bin/sh"
	for _, tt := range []struct {
		name, account, group string
		want                 bool
	}{
		{"primary group", ann, "users:x:100:", true},
		{"listed", ann, "mw:x:999:bob,ann", true},
		{"not listed", ann, "mw:x:999:anna,joann", false},
		{"the group has the user's number", ann, "mw:x:1000:", false},
		{"unknown account", "", "mw:x:999:", false},
	} {
		if got := belongsTo(tt.account, tt.group); got != tt.want {
			t.Errorf("%s: belongsTo = %v, want %v", tt.name, got, tt.want)
		}
	}
}
