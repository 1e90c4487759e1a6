package task

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func finished(n Seq) Finished {
	ended := time.UnixMilli(1_800_000_000_123 + int64(n)).UTC()
	return Finished{
		ID: n.TaskID(), Spec: `{"shell":"echo hi"}`, Status: StatusDone, Submitted: ended.Add(-time.Minute), Ended: ended, Attempts: 1,
		Last: Attempt{Worker: "w1-0badcafe", Started: ended.Add(-time.Second), Ended: ended, Outcome: OutcomeDone, Stdout: Tail("hi\n"), StdoutBytes: 3},
	}
}

func TestHistoryRoundTrip(t *testing.T) {
	h := ParseHistory(3, nil)
	byHand := finished(770)
	byHand.Spec, byHand.Status = "echo by hand\n", "odd"
	want := []Finished{finished(768), byHand, finished(1023)}
	for _, i := range []int{2, 0, 1} {
		h.Add(want[i])
	}
	h = ParseHistory(3, h.Encode())
	if diff := cmp.Diff(want, h.Tasks()); diff != "" || h.Len() != 3 {
		t.Errorf("%d tasks: -want +got:\n%s", h.Len(), diff)
	}
	for _, n := range []Seq{769, 2} {
		if f, ok := h.Find(n); ok {
			t.Errorf("found %d, which is not there: %v", n, f)
		}
	}
	if other := ParseHistory(4, h.Encode()); other.Len() != 0 {
		t.Errorf("block 4 has tasks of block 3: %v", other.Tasks())
	}
}

func TestHistoryLineMatchesEncodingJSON(t *testing.T) {
	cancelled, full := finished(1), finished(2)
	cancelled.Status, cancelled.Attempts, cancelled.Last = StatusCancelled, 0, Attempt{}
	full.Zxid, full.SpecBytes = 7, 9000
	full.Last.Error, full.Last.Stderr, full.Last.Again = "\"é\" <\n", Tail("\xff"), Duration(time.Second)
	full.Last.Artifacts, full.Last.Elements = Artifacts{Stdout: "x"}, []byte(`{"done": 1}`)
	for _, f := range []Finished{finished(0), cancelled, full} {
		if got, want := f.encode(), encodeJSON(f); !bytes.Equal(got, want) {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestHistorySearchFindsEscapedText(t *testing.T) {
	const name = `a "/é`
	h := ParseHistory(0, zip(`{"id":"task-0000000001","spec":{"name":"a \"/é"}}
{"id":"task-0000000002","spec":{"name":"a \"\/é"}}
{"id":"task-0000000003","spec":{"name":"a \"/\u00e9"}}
{"id":"task-0000000004","spec":{"name":"a"}}
`))
	found := h.Having(name)
	for _, f := range found {
		if spec, _ := f.Known(); spec.Name != name {
			t.Errorf("%s has the name %q", f.ID, spec.Name)
		}
	}
	if len(found) != 3 || h.Len() != 4 {
		t.Errorf("found %v, want the first three", found)
	}
}

func TestHistoryFindsFailuresAndRetries(t *testing.T) {
	h := ParseHistory(0, zip(`{"id":"task-0000000001","status":"done"}
{"id":"task-0000000002","status":"cancelled"}
{"id":"task-0000000003","status":"timed_out"}
{"id":"task-0000000004","spec":{"labels":{"status":"done"}},"status":"failed"}
{"id":"task-0000000005","spec":{"retry_of":"task-0000000003"},"status":"done"}
{"id":"task-0000000007", "status": "dead"}
`))
	var got []string
	for _, f := range h.FailuresAndRetries() {
		got = append(got, f.ID.Short())
	}
	if diff := cmp.Diff([]string{"3", "4", "5", "7"}, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	if numbers, _ := h.Numbers().MarshalText(); string(numbers) != "1-5,7" {
		t.Errorf("the block has the tasks %s, want 1-5,7", numbers)
	}
}

// A master that adds tasks to a block must preserve the fields that a newer version wrote.
func TestHistoryKeepsUnknownFields(t *testing.T) {
	const line = `{"id":"task-0000000001","status":"done","later":{"a":1}}`
	h := ParseHistory(0, zip("garbage\n{\"id\":7}\n"+line+"\n"))
	h.Add(finished(2))
	if text := unzip(t, h.Encode()); !strings.HasPrefix(text, line+"\n") || h.Len() != 2 {
		t.Errorf("the block is now\n%s", text)
	}
}

func TestHistoryKeepsShortSpecsWhole(t *testing.T) {
	long := Spec{Shell: strings.Repeat("x", 3000), Name: "nightly", Key: "k"}.Encode()
	for _, test := range []struct {
		data  string
		whole bool
	}{
		{`{"shell":"x","later":1}`, true}, {"echo hi", true}, {"", true}, {string(long), false}, {"echo \xff", false},
	} {
		f := Finished{ID: "task-0000000001", Spec: Inline(test.data)}.Short()
		spec, whole := f.Known()
		if whole != test.whole || whole && string(f.Spec) != test.data {
			t.Errorf("spec %.40q: kept %q, whole = %v", test.data, f.Spec, whole)
		}
		if !whole && (f.SpecBytes != len(test.data) || spec.Shell != "") {
			t.Errorf("spec %.40q: kept %+v", test.data, f)
		}
		if again := f.Short(); !cmp.Equal(again, f) {
			t.Errorf("shortened twice: %+v", again)
		}
	}
	f := Finished{Spec: Inline(long)}.Short()
	if spec, _ := f.Known(); spec.Name != "nightly" || spec.Key != "k" {
		t.Errorf("shortened spec = %+v, want its name and key", spec)
	}
}

// A block stays below ZooKeeper's size limit even if its tasks are large and incompressible.
func TestHistoryBlockIsBounded(t *testing.T) {
	noise := func(n int) string {
		text := make([]byte, n)
		for i := range text {
			text[i] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+-"[rand.N(64)]
		}
		return string(text)
	}
	h := ParseHistory(0, nil)
	for n := range Seq(HistoryBlock) {
		f := finished(n)
		f.Spec, f.Last.Stdout, f.Last.Error = Inline(noise(2000)), Tail(noise(5000)), noise(5000)
		h.Add(f)
	}
	data := h.Encode()
	if len(data) > maxHistoryData {
		t.Errorf("the block has %d bytes", len(data))
	}
	h = ParseHistory(0, data)
	for _, f := range h.Tasks() {
		if f.Status != StatusDone || f.Attempts != 1 || f.SpecBytes != 0 && f.SpecBytes != 2000 {
			t.Fatalf("%s has lost more than it had to: %+v", f.ID, f)
		}
	}
	if h.Len() != HistoryBlock {
		t.Errorf("%d tasks are left", h.Len())
	}
}

// Control characters are long in JSON but compress well. The limit on the decompressed size must
// not cause any task to be lost.
func TestHistoryBlockOfControlCharactersIsReadWhole(t *testing.T) {
	text := strings.Repeat("\x01", 1<<16)
	h := ParseHistory(0, nil)
	for n := range Seq(HistoryBlock) {
		f := finished(n)
		f.Spec, f.Last = Inline(text[:maxInline]), Attempt{
			Worker: text, Addr: text, Store: text, Outcome: Outcome(text), Signal: text, Error: text, Stdout: Tail(text), Stderr: Tail(text),
		}
		h.Add(f)
	}
	if n := ParseHistory(0, h.Encode()).Len(); n != HistoryBlock {
		t.Errorf("parsed %d tasks, want %d", n, HistoryBlock)
	}
}

func TestHistoryBoundsDecompression(t *testing.T) {
	bomb := zip(strings.Repeat("\x00", 100<<20))
	before := testing.AllocsPerRun(1, func() { ParseHistory(0, bomb) })
	if h := ParseHistory(0, bomb); h.Len() != 0 || before > 1000 {
		t.Errorf("%d tasks, %v allocations", h.Len(), before)
	}
}

func zip(text string) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	fmt.Fprint(w, text)
	w.Close()
	return out.Bytes()
}

func unzip(t *testing.T, data []byte) string {
	t.Helper()
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	var text bytes.Buffer
	if _, err := text.ReadFrom(r); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

// FuzzHistory checks that parsing a history block never panics, and that the parsed tasks survive a
// round trip.
func FuzzHistory(f *testing.F) {
	f.Add([]byte(`{"id":"task-0000000001","spec":"x","status":"done","last":{"stdout":{"base64":"/w=="}}}`))
	f.Add([]byte("{\"id\":\"task-0000000002\",\"spec\":7,\"submitted\":\"now\"}\n{}\n\xff"))
	f.Fuzz(func(t *testing.T, text []byte) {
		ParseHistory(0, text)
		h := ParseHistory(0, zip(string(text)))
		for _, task := range h.Tasks() {
			if seq, ok := ParseSeq(string(task.ID)); !ok || HistoryOf(seq) != 0 {
				t.Fatalf("block 0 contains the task %q", task.ID)
			}
			h.Add(task)
		}
		assertRoundTrip(t, h.Tasks(), ParseHistory(0, h.Encode()).Tasks())
	})
}

func BenchmarkHistory(b *testing.B) {
	h := ParseHistory(0, nil)
	for n := range Seq(HistoryBlock) {
		f := finished(n)
		f.Spec = Inline(Spec{Key: fmt.Sprintf("%016x-%016x", rand.Uint64(), rand.Uint64()), Shell: fmt.Sprintf("convert /data/%d.png out.png", n)}.Encode())
		h.Add(f)
	}
	data := h.Encode()
	b.Run("encode", func(b *testing.B) {
		b.ReportMetric(float64(len(data)), "bytes")
		for b.Loop() {
			h.Encode()
		}
	})
	b.Run("find", func(b *testing.B) {
		for b.Loop() {
			ParseHistory(0, data).Find(77)
		}
	})
	b.Run("all", func(b *testing.B) {
		for b.Loop() {
			ParseHistory(0, data).Tasks()
		}
	})
}
