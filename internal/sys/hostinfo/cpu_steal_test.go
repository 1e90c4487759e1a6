package hostinfo

import (
	"errors"
	"testing"
)

func TestStealPercentageExcludesIdleTime(t *testing.T) {
	before := parse("cpu  100 0 50 9000 30 0 10 5 0 0")
	if got := parse("cpu  150 5 70 9900 90 1 14 25 0 0").since(before); got != 20 {
		t.Errorf("%v %% stolen, want 20", got)
	}
	if got := parse("").since(parse("cpu 1 2")); got != 0 {
		t.Errorf("%v %% stolen without data, want 0", got)
	}
}

func TestQuietestPicksFirstQuietOrLeastStolen(t *testing.T) {
	for _, c := range []struct {
		stolen      []int64 // steal percentage of each allowed try
		best, tried int
	}{
		{[]int64{50}, 0, 1},
		{[]int64{2, 0}, 0, 1},
		{[]int64{9, 1, 0}, 1, 2},
		{[]int64{9, 4, 7, 4}, 1, 4},
	} {
		var now usage
		tried := 0
		best, stolen, err := quietest(func() usage { return now }, len(c.stolen), func(try int) (int, error) {
			now.busy, now.stolen = now.busy+100-c.stolen[try], now.stolen+c.stolen[try]
			tried++
			return try, nil
		})
		if err != nil || best != c.best || tried != c.tried || stolen != float64(c.stolen[c.best]) {
			t.Errorf("%v: try %d of %d counts, with %v %%: %v", c.stolen, best, tried, stolen, err)
		}
	}
	broken := errors.New("broken")
	if _, _, err := Quietest(3, func(int) (int, error) { return 0, broken }); !errors.Is(err, broken) {
		t.Errorf("a measurement that fails: %v", err)
	}
}
