package ops

import (
	"strings"
	"testing"
)

func TestResultTableAcceptsOptionalKeys(t *testing.T) {
	var table ResultTable
	var lines []string
	for i, value := range []string{`{"id":"1","note":"x"}`, `{"id":"2"}`, `{"note":"y","id":"3"}`, `{"id":"4","state":"late"}`} {
		if table.Omission() != "" {
			t.Errorf("before %s: %s", value, table.Omission())
		}
		rows, err := table.Rows(ElementResult{Element: i + 1, Value: []byte(value), State: "done"})
		if err != nil {
			t.Fatal(err)
		}
		for _, row := range rows {
			lines = append(lines, strings.Join(row, ","))
		}
	}
	const want = "element,id,note,state,exit,seconds,worker,result 1,1,x,done,,,, 2,2,,done,,,, 3,3,y,done,,,, 4,4,,done,,,,"
	if got := strings.Join(lines, " "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if !strings.Contains(table.Omission(), `"state"`) {
		t.Errorf("the omission is %q", table.Omission())
	}
}
