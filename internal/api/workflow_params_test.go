package api

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestParamsAreExpandedInEveryString(t *testing.T) {
	const body = `{"name":"@","params":{"day":"5","other":"x"},"tasks":{
		"a":{"run":["echo","@"],"env":{"A":"@","B":"$day"},"stdin":"@","cpus":"@","array":["1-@"]},
		"b":{"run":{"day":"@"},"handler":"h@","values":["@"]}}}`
	var got, want Workflow
	for to, value := range map[*Workflow]string{&got: "$(mw.params.day)", &want: "5"} {
		if err := DecodeStrict([]byte(strings.ReplaceAll(body, "@", value)), to); err != nil {
			t.Fatal(err)
		}
	}
	inserted, warnings, err := got.ExpandParams()
	if report := fmt.Sprint(inserted, len(warnings), err, warnings); !strings.HasPrefix(report, "[day] 1 <nil> [a: env: $day") {
		t.Errorf("ExpandParams = %s", report)
	}
	gotJSON, _ := json.Marshal(got)
	if wantJSON, _ := json.Marshal(want); string(gotJSON) != string(wantJSON) {
		t.Errorf("got  %s\nwant %s", gotJSON, wantJSON)
	}
}
