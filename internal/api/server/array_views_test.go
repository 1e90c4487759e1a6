package server

import (
	"archive/tar"
	"io"
	"strings"
	"testing"
)

// archiveText returns the regular files of a tar archive as NAME=CONTENT.
func archiveText(archive string) string {
	var files []string
	for r := tar.NewReader(strings.NewReader(archive)); ; {
		header, err := r.Next()
		if err == io.EOF {
			return strings.Join(files, " ")
		}
		if must(header, err).Typeflag == tar.TypeReg {
			files = append(files, header.Name+"="+string(must(io.ReadAll(r))))
		}
	}
}

func TestDownloadFilesOfElements(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	route := "GET /v1/tasks/" + f.run("alice", `{"run":"printf {} >{}.txt; test {} = a || printf {} >cache","values":["a","b","c"]}`).Short() + "/elements"
	for query, want := range map[string]string{
		"select=1-2":       "a.txt=a b.txt=b cache=b",
		"per_element=true": "1/a.txt=a 2/b.txt=b 2/cache=b 3/c.txt=c 3/cache=c",
	} {
		if got := archiveText(f.expect(200, "", "alice", route+"/archive?"+query, "").text); got != want {
			t.Errorf("%s: the archive has %q, want %q", query, got, want)
		}
	}
	f.expect(409, "files_conflict", "alice", route+"/archive", "")
	f.expect(409, "files_conflict", "alice", route+"/archive?partial=true", "")
	if got := f.expect(200, "", "alice", route+"/files/cache?select=3", "").text; got != "c" {
		t.Errorf("the file of element 3 has %q, want c", got)
	}
	f.expect(409, "files_conflict", "alice", route+"/files/cache", "")
	f.expect(404, "no_file", "alice", route+"/files/cache?select=1", "")
}

func TestFindElementsByValue(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	route := "GET /v1/tasks/" + f.run("alice", `{"run":"true {}","values":["logs/App.log","say \"hi\" <b>","Café noir","7"]}`).Short() + "/elements"
	for value, want := range map[string]string{"app.LOG": ".1", "%22hi%22+%3Cb": ".2", "%C3%89+noir": ".3", "7": ".4"} {
		if text := f.expect(200, `"total":1}`, "alice", route+"?value="+value, "").text; !strings.Contains(text, want+`","state"`) {
			t.Errorf("the search for %s found %s, want the element %s", value, text, want)
		}
	}
	f.expect(200, `"total":0`, "alice", route+"?value=app&select=2-4", "")
	if text := f.expect(200, "App.log", "alice", route+"/csv?value=app", "").text; strings.Count(text, "\n") != 2 {
		t.Errorf("the export has other rows: %s", text)
	}
	for values, want := range map[string]string{`"array":"8-12"`: ".11", `"values":[{"a":"2","b":"1"},{"a":"11","b":"1"}]`: ".2"} {
		id := f.submit("alice", `{"run":"true","hold":true,`+values+`}`).Short()
		f.expect(200, `{"elements":[{"id":"`+id+want+`"`, "alice", "GET /v1/tasks/"+id+"/elements?value=11", "")
	}
	f.expect(403, "", "bob", route+"?value=app", "")
	f.expect(403, "", "viewer", route+"?value=app", "")
}

func TestProblemOfAnArrayHasItsCommandAndCause(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.run("alice", `{"run":"test {} = 1 || echo $A {} >&2; exit 1","array":"1-3","env":{"A":"private"}}`)
	const title = `"title":"Array test {} = 1 || echo $A {} >&2; exit 1 (0) failed",`
	f.eventually(title+`"detail":"3 of 3 elements failed, most often with: private {}"`, "alice", "GET /v1/cluster/problems")
	f.expect(200, `"title":"Array 0 failed","detail":"3 of 3 elements failed",`, "bob", "GET /v1/cluster/problems", "")
}

func TestInterruptedElementOfARemoteWorker(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w := f.register(`{"name":"r","handlers":["remote"],"ttl":"1h"}`)
	id := f.submit("alice", `{"handler":"remote","array":"7"}`).Short()
	w.report(w.next(), `"outcome":"interrupted"`)
	j := w.next()
	w.report(j, `"outcome":"done"`)
	w.settle(j, "done")
	for _, route := range []string{"", "/elements"} {
		f.expect(200, `"how":"stopped by the worker","repeated_on":["r-`, "viewer", "GET /v1/tasks/"+id+route, "")
	}
	f.await("both attempts in the timeline", func() bool { return f.attemptsInTimeline("viewer") == 2 })
	f.expect(200, `"elements":"`+id+`.7","how":"stopped by the worker"`, "viewer", "GET /v1/cluster/timeline", "")
}
