package api

import (
	"reflect"
	"testing"

	"github.com/mwqueue/mw/submit"
)

// A filter that the API drops would make a bulk operation apply to too many tasks.
func TestListQueryCarriesEveryFilter(t *testing.T) {
	var q submit.Query
	for f, v := range reflect.ValueOf(&q).Elem().Fields() {
		switch {
		case !f.IsExported() || f.Name == "MaxBytes": // The server sets the size of a page.
		case v.Kind() == reflect.String:
			v.SetString(f.Name)
		case v.Kind() == reflect.Bool:
			v.SetBool(true)
		case v.CanInt():
			v.SetInt(7)
		case f.Type == reflect.TypeFor[[]string]():
			v.Set(reflect.ValueOf([]string{"failed"}))
		default:
			t.Fatalf("add a value for the field %s", f.Name)
		}
	}
	if got, err := NewListQuery(q).Query(); err != nil || !reflect.DeepEqual(got, q) {
		t.Errorf("got %+v, %v, want %+v", got, err, q)
	}
}

func FuzzTaskRequest(f *testing.F) {
	f.Add(`{"run":"echo {a}","values":[{"a":1}],"mem":"8G","backoff":"1s..1d","retries":1,"after":[1,"key=k"]}`)
	f.Add(`[{"run":["a",1,true],"array":"1-9:2%3","need":{"x":2},"key":"k","key-for":0},{"handler":"h","run":null}]`)
	f.Fuzz(func(t *testing.T, body string) {
		var batch TaskOrBatch
		if DecodeStrict([]byte(body), &batch) != nil {
			return
		}
		for _, r := range batch {
			_, _, _ = r.Dependencies(nil)
			if spec, _, err := r.Spec(); err == nil && spec.Validate() != nil {
				t.Errorf("accepted the invalid spec %s", spec.Encode())
			}
		}
	})
}
