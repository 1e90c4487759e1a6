package rawjson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
)

var texts = []string{
	``, ` `, `0`, `-`, `-0`, `01`, `1.`, `1.5e+3`, `1E`, `1e-`, `2 3`, `true`, `tru`, `nulll`, `false `, "\x00", "[\x00]", "1\v",
	`""`, `"`, `"\`, `"\"`, `"\u00e9"`, `"\u00g9"`, `"\u00e`, `"\x"`, `"\ud800"`, "\"\xff\xfe<>&\u2028\"", "\"a\nb\"", "\"\x7f\"",
	`[]`, `[ ]`, `[,]`, `[1,]`, `[1 2]`, `[}`, `[[],{}]`, `{}`, `{ }`, `{]`, `{"a"}`, `{"a":}`, `{"a":1,}`, `{1:2}`, `{"a":1 "b":2}`,
	" {\t\"a b\" : [ 1 , \"c d\" ]\r\n} ", `{"a":{"b":[{"c":null}]},"d":[[]]}`, `{"a":1}}`, `[{"a":1]}`,
}

func checkScan(t *testing.T, data []byte) {
	t.Helper()
	var want bytes.Buffer
	isValid := json.Compact(&want, data) == nil
	if got := Valid(data); got != isValid || got != json.Valid(data) {
		t.Fatalf("Valid(%.200q) = %v, want %v", data, got, isValid)
	}
	if got, ok := Compact(data); ok != isValid || !bytes.Equal(got, want.Bytes()) {
		t.Fatalf("Compact(%.200q) = %.200q, %v, want %.200q, %v", data, got, ok, want.Bytes(), isValid)
	}
}

func FuzzScanAgreesWithEncodingJSON(f *testing.F) {
	for _, text := range texts {
		f.Add([]byte(text))
	}
	f.Fuzz(checkScan)
}

func TestEveryPairOfBytesAtEveryOffsetOfAWord(t *testing.T) {
	for offset := range 9 {
		data := []byte(`"` + strings.Repeat("x", 20) + `"`)
		for pair := range 1 << 16 {
			data[1+offset], data[2+offset] = byte(pair), byte(pair>>8)
			if got := Valid(data); got != json.Valid(data) {
				t.Fatalf("Valid(%q) = %v", data, got)
			}
		}
	}
}

func TestNestingLimitIsThatOfEncodingJSON(t *testing.T) {
	for depth := maxDepth - 4; depth <= maxDepth+1; depth++ {
		nested := strings.Repeat("[", depth) + strings.Repeat("]", depth)
		checkScan(t, []byte(nested))
		checkDetach(t, []byte(`{"jobs":[{"payload":`+nested+`}]}`))
	}
}

type document struct {
	Jobs []struct {
		ID      int             `json:"id"`
		Payload json.RawMessage `json:"payload,omitempty"`
	} `json:"jobs"`
	Payload json.RawMessage `json:"payload,omitempty"`
}

var (
	payloads = Path{"jobs", Each, "payload"}
	long     = `"` + strings.Repeat("x", 2*MinSize) + `"`
)

func checkDetach(t *testing.T, data []byte) {
	t.Helper()
	const padding = 4 * MinSize
	data = append(bytes.Repeat([]byte(" "), padding), data...)
	var got, want document
	wantErr := json.Unmarshal(data, &want)
	rest, values := Detach(data, payloads)
	err := json.Unmarshal(rest, &got)
	for i := range got.Jobs {
		got.Jobs[i].Payload = values.Restore(got.Jobs[i].Payload)
	}
	if fmt.Sprint(err) != fmt.Sprint(wantErr) || !reflect.DeepEqual(got, want) {
		t.Fatalf("decoded %.200q as %+v, %v, want %+v, %v", data[padding:], got, err, want, wantErr)
	}
	if values != nil && !bytes.Equal(Fill(rest, payloads, values...), data) {
		t.Fatalf("Fill does not restore %.200q", data[padding:])
	}
}

func FuzzDetachAgreesWithEncodingJSON(f *testing.F) {
	for _, text := range texts {
		f.Add([]byte(text))
		f.Add([]byte(`{"jobs":[{"id":1},{"payload":` + text + `},{"payload":` + long + `,"id":2}],"payload":1}`))
	}
	f.Add([]byte(`{ "JOBſ" : [ { "Payload" : ` + long + ` , "p\u0061yload" : null } , null , 3 ] , "jobs" : [ { "id" : "x" } ] }`))
	f.Add([]byte(`{"jobs":{"payload":1},"":[{"payload":2}]}`))
	f.Fuzz(checkDetach)
}

func TestDetachRemovesTheValues(t *testing.T) {
	rest, values := Detach([]byte(`{"jobs":[{"payload":`+long+`},{},{"payload":[1]}]}`), payloads)
	if want := `{"jobs":[{"payload":0},{},{"payload":1}]}`; string(rest) != want || len(values) != 2 {
		t.Errorf("got %s and %d values, want %s and 2", rest, len(values), want)
	}
}

func BenchmarkValid(b *testing.B) {
	for name, text := range map[string]string{
		"string":  `"` + strings.Repeat("x", 10_000) + `"`,
		"objects": `[` + strings.Repeat(`{"id":12345,"name":"Ada Lovelace","active":true},`, 200) + `{}]`,
	} {
		for function, valid := range map[string]func([]byte) bool{"rawjson": Valid, "json": json.Valid} {
			b.Run(name+"/"+function, func(b *testing.B) {
				data := []byte(text)
				for b.Loop() {
					valid(data)
				}
			})
		}
	}
}
