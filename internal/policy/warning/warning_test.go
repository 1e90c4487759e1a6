package warning

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestAddWritesTheListAndTheString(t *testing.T) {
	a := task.Attempt{Warning: "from an older process"}
	Add(&a, New(Condition, "x"), task.Warning{Code: Preempted}, New(Condition, "x"), New(MaskedStdout, "y"))
	stored := task.ParseAttempt(a.Encode())
	const want = "[{other from an older process} {condition x} {masked_stdout y}] from an older process; x; y"
	if got := fmt.Sprint(stored.Warnings, " ", stored.Warning); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestCodeDoesNotDependOnTheMessage(t *testing.T) {
	var a task.Attempt
	Add(&a, New(Other, "%s", strings.Repeat(UnreadableFilesPhrase, 20)), New(MaskedStdout, "reworded"))
	for name, a := range map[string]task.Attempt{"live": a, "history": task.Finished{Last: a}.Short().Last} {
		if !Has(a, MaskedStdout) || Has(a, UnreadableFiles) {
			t.Errorf("%s: wrong codes in %v", name, a.Warnings)
		}
	}
}

func TestRecordsOfOlderReleasesKeepTheirMeaning(t *testing.T) {
	codes := []string{PreemptedCancelled, MaskedStdout, InheritedListLost, UnreadableFiles}
	for record, want := range map[string][]string{
		`{"warning":"preempted by a task of another queue, and cancelled because it cannot be requeued"}`: {PreemptedCancelled},
		`{"warning":"preempted by a task of another queue"}`:                                              nil,
		`{"warning":"list of inherited files not uploaded: full"}`:                                        {InheritedListLost},
		`{"error":"list of inherited files"}`:                                                             {InheritedListLost},
		`{"warning":"stdout contained the value of a secret, which was replaced with ***; ` +
			`files without read permission are omitted, starting with \"a\""}`: {MaskedStdout, UnreadableFiles},
	} {
		a := task.ParseAttempt([]byte(record))
		got := slices.DeleteFunc(slices.Clone(codes), func(code string) bool { return !Has(a, code) })
		if !slices.Equal(got, want) || Text(Of(a)) != a.Warning {
			t.Errorf("%s: the codes are %v, want %v; the text is %q", record, got, want, Text(Of(a)))
		}
	}
}

func TestSampleKeepsTheFirstElementOfEachKind(t *testing.T) {
	var reported, total Sample
	reported.Add(0, nil)
	reported.Add(1, []task.Warning{New(LeftoverProcesses, "killed 1")})
	reported.Add(2, []task.Warning{New(LeftoverProcesses, "killed 2"), New(MaskedStdout, "masked")})
	data, _ := json.Marshal(reported)
	for _, report := range []string{string(data), `{"warned":1,"warnings":{"5":"of an older worker"}}`} {
		var s Sample
		if err := json.Unmarshal([]byte(report), &s); err != nil {
			t.Fatal(err)
		}
		total.Merge(s)
	}
	total.Add(6, []task.Warning{New(MaskedStdout, "masked")})
	const want = "[{element_warnings 4 elements have warnings} {leftover_processes element 11: killed 1} " +
		"{masked_stdout element 12: masked} {other element 15: of an older worker}]"
	if got := fmt.Sprint(total.Summary(func(position int) int { return position + 10 })); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
