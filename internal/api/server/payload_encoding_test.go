package server

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/task"
)

var oddPayloads = []string{`null`, ` [ 1 , "a b" ] `, "\"<\u2028\xff\\ud800\"", `{"payload":1}`, `1,"PAYLOAD":2,"Run":3`, `1},{"id":4`, `{`}

// largePayload makes a body large enough for package rawjson.
var largePayload = json.RawMessage(`"` + strings.Repeat("x", 4000) + `"`)

func checkEncode(t *testing.T, body any) {
	t.Helper()
	var want bytes.Buffer
	enc := json.NewEncoder(&want)
	enc.SetEscapeHTML(false)
	wantErr := enc.Encode(body)
	if got, err := api.Encode(body); fmt.Sprint(err) != fmt.Sprint(wantErr) || !bytes.Equal(got, want.Bytes()) {
		t.Errorf("got %.300s, %v; want %.300s, %v", got, err, want.Bytes(), wantErr)
	}
}

func FuzzBodiesWithPayloadsEncodeLikeOthers(f *testing.F) {
	for _, payload := range append(oddPayloads, "", strings.Repeat("[", 10_000)+strings.Repeat("]", 10_000)) {
		f.Add([]byte(payload))
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		checkEncode(t, api.Fetched{Jobs: []api.Job{{Payload: payload, Ended: &api.EndedTask{Payload: payload}}, {}, {Payload: largePayload}}})
		checkEncode(t, &api.Specs{Specs: []task.Spec{{Payload: payload, OnFailure: &task.Spec{Payload: payload}}, {}, {Payload: largePayload}}})
	})
}

func checkDecode[T any](t *testing.T, body string) {
	t.Helper()
	var got, want T
	err, wantErr := api.Decode([]byte(body), &got), json.Unmarshal([]byte(body), &want)
	if fmt.Sprint(err) != fmt.Sprint(wantErr) || !reflect.DeepEqual(got, want) {
		t.Errorf("%.300s: got error %v, want %v; or the values differ", body, err, wantErr)
	}
}

func FuzzBodiesWithPayloadsDecodeLikeOthers(f *testing.F) {
	for _, payload := range oddPayloads {
		f.Add(payload)
	}
	f.Fuzz(func(t *testing.T, payload string) {
		checkDecode[api.Fetched](t, fmt.Sprintf(`{"jobs":[{"payload":%s},{},{"payload":%s}]}`, payload, largePayload))
		checkDecode[api.TaskOrBatch](t, fmt.Sprintf(`[{"run":%s},{},{"run":%s}]`, payload, largePayload))
		checkDecode[api.TaskOrBatch](t, fmt.Sprintf(`{"run":%s,"name":%s}`, payload, largePayload))

		// A type of another name takes the general path of the decoder.
		type otherSpecs api.Specs
		var got, want api.Specs
		body := fmt.Appendf(nil, `{"specs":[{"payload":%s},{},{"payload":%s}]}`, payload, largePayload)
		err, wantErr := api.DecodeStrict(body, &got), api.DecodeStrict(body, (*otherSpecs)(&want))
		if (err == nil) != (wantErr == nil) || err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("%.300s: got error %v, want %v; or the values differ", body, err, wantErr)
		}
		if got, want := api.DecodingCost(reflect.TypeOf(got), body), api.DecodingCost(reflect.TypeFor[otherSpecs](), body); err == nil && got != want {
			t.Errorf("%.300s costs %d, want %d", body, got, want)
		}
	})
}
