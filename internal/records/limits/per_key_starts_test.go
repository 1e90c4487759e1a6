package limits

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestCompactKeepsEveryRecentStart(t *testing.T) {
	began := time.Unix(1_800_000_000, 0)
	var records []StartsRecord
	for n := range 1000 {
		data := EncodeStarts([]Start{{Name: fmt.Sprint("a:", n), N: 1, Per: 600}})
		records = append(records, NewStartsRecord(fmt.Sprint(n), ParseStarts(data, began.Add(time.Duration(n)*time.Second))))
	}
	now := began.Add(1000 * time.Second)
	plan, deleted := Compact(records, now), 0
	var kept []Start
	for _, c := range plan {
		deleted, kept = deleted+len(c.Delete), append(kept, ParseStarts(EncodeStarts(c.Merged), now)...)
	}
	if len(plan) != 5 || deleted != 1000 || len(kept) != 600 || kept[0].At != began.Add(400*time.Second).UnixMilli() {
		t.Errorf("%d transactions delete %d records and keep %d starts", len(plan), deleted, len(kept))
	}
}

func FuzzParseStarts(f *testing.F) {
	f.Add(`{"starts":[{"name":"a:b","n":1,"per":0.5,"at":7},{"name":"a","n":-1}]}`)
	f.Fuzz(func(t *testing.T, data string) {
		now := time.Unix(1_800_000_000, 0)
		starts := ParseStarts([]byte(data), now)
		if again := ParseStarts(EncodeStarts(starts), now); !slices.Equal(starts, again) {
			t.Errorf("%v became %v", starts, again)
		}
	})
}
