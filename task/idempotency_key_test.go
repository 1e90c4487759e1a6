package task

import (
	"strings"
	"testing"

	"github.com/google/uuid"
)

func TestKindsOfKeys(t *testing.T) {
	const v4 = "2b2b8f0e-6a34-4c3f-9d1e-5f6a7b8c9d0e" // the form that clients of release 0.1.0 generate
	tests := []struct {
		key         string
		node, plain bool
	}{
		{key: ""},
		{key: MakeKey()},
		{key: v4, node: true, plain: true},
		{key: "nightly", node: true},
		{key: uuid.Must(uuid.NewV7()).String(), node: true},
		{key: strings.ToUpper(v4), node: true},
		{key: strings.ReplaceAll(v4, "-", "0"), node: true},
		{key: v4[:35] + "g", node: true},
		{key: "urn:uuid:" + v4, node: true},
		{key: "order-" + v4, node: true},
	}
	for _, tt := range tests {
		if node, plain := HasKeyNode(tt.key), IsPlainUUID(tt.key); node != tt.node || plain != tt.plain {
			t.Errorf("%q: HasKeyNode %v, IsPlainUUID %v", tt.key, node, plain)
		}
	}
}

func TestDigestSpecIgnoresFormatting(t *testing.T) {
	same := []string{`{"shell":"true","timeout":90}`, ` { "timeout": "1m30s",  "shell":"true" } `}
	if a, b := DigestSpec([]byte(same[0])), DigestSpec([]byte(same[1])); a != b || len(a) != 32 {
		t.Errorf("digests of the same spec are %s and %s", a, b)
	}
	if other := DigestSpec([]byte(`{"shell":"true"}`)); other == DigestSpec([]byte(same[0])) {
		t.Error("another spec has the same digest")
	}
}

func TestKeyed(t *testing.T) {
	tests := []struct {
		name, data string
		version    int32
		want       Keyed
		all        bool
	}{
		{name: "never written"},
		{name: "by a person", data: "hello", version: 1},
		{name: "by a person, as JSON", data: `{"keyed_version":"1"}`, version: 1},
		{name: "true", data: `{"keyed_version":7,"keyed_below":3000000000}`, version: 7, want: Keyed{7, 3_000_000_000}, all: true},
		{name: "written back by a 0.1.0 client", data: `{"keyed_version":7,"keyed_below":12}`, version: 8, want: Keyed{7, 12}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := ParseKeyed([]byte(tt.data))
			if got != tt.want || got.All(tt.version) != tt.all {
				t.Errorf("read as %+v, all keys %v; want %+v, %v", got, got.All(tt.version), tt.want, tt.all)
			}
			if again := ParseKeyed(got.Encode()); again != got {
				t.Errorf("written and read again: %+v, want %+v", again, got)
			}
		})
	}
}

func TestOversizedKeyIsNotStoredInRecord(t *testing.T) {
	long := strings.Repeat("k", 4096)
	if k := NewKey(long, nil); len(k.Encode()) > 200 || KeyPath(long) == KeyPath(long[1:]) {
		t.Errorf("the record is %.100s…", k.Encode())
	}
}
