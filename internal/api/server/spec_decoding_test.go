package server

import (
	"reflect"
	"testing"

	"github.com/mwqueue/mw/internal/api"
)

// A leading space makes a body take the general path of the decoder.
func FuzzCompactSpecsDecodeLikeOthers(f *testing.F) {
	for _, specs := range []string{
		`[]`, `null`, `[null]`, `[0]`, `["ls"]`, `[{"handler":"h","payload":{"a":1},"key":"k"},{"shell":"ls","timeout":3}]`,
		`[{"handler":"h","handler":"g"}]`, `[{"Handler":"h"}]`, `[{"unknown":1}]`, `[{"priority":"1"}]`, `[{"name":"\ud800"}]`,
		`[{"payload":null}]`, `[{}],"specs":[]`, `[{}],"more":[]`, `[{}]}{`, `[ {"shell": "ls"} ]`,
	} {
		f.Add(specs)
	}
	f.Fuzz(func(t *testing.T, specs string) {
		var got, want api.Specs
		body := `{"specs":` + specs + "}"
		err, wantErr := api.DecodeStrict([]byte(body), &got), api.DecodeStrict([]byte(" "+body), &want)
		if (err == nil) != (wantErr == nil) || err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v; want %+v, %v", body, got, err, want, wantErr)
		}
	})
}
