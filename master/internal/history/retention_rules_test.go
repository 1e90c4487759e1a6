package history

import (
	"testing"
	"time"
)

func TestSurplusArrays(t *testing.T) {
	now := time.Now()
	array := func(age time.Duration, bytes int) keptArray { return keptArray{ended: now.Add(-age), bytes: bytes} }
	for _, tt := range []struct {
		name   string
		arrays []keptArray
		want   int
	}{
		{"none", nil, 0},
		{"some", []keptArray{array(3*time.Hour, 1000), array(time.Hour, 1000)}, 0},
		{"too old", []keptArray{array(40*time.Hour, 1), array(30*time.Hour, 1), array(time.Hour, 1)}, 2},
		{"too large together", []keptArray{array(3*time.Hour, 1), array(2*time.Hour, maxArrayBytes/2), array(time.Hour, maxArrayBytes/2), array(0, 1)}, 2},
		{"the newest stays", []keptArray{array(time.Hour, 1), array(0, 2*maxArrayBytes)}, 1},
	} {
		if got := surplus(tt.arrays, now.Add(-24*time.Hour), maxArrayBytes); got != tt.want {
			t.Errorf("%s: surplus = %d, want %d", tt.name, got, tt.want)
		}
	}
}
