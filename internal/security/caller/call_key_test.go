package caller

import "testing"

func TestIsCallKey(t *testing.T) {
	const scope = "mw:owner:ann:"
	generated := NewCallKey()
	for key, want := range map[string]bool{
		scope + generated:                                  true,
		scope + generated + "/17":                          true,
		scope + generated + "/a/b":                         true,
		generated:                                          false, // Direct clients generate plain UUIDs.
		scope + generated + "-1":                           false,
		scope + "order-" + generated:                       false,
		scope + generated[len("api-"):]:                    false,
		scope + "api-2b2b8f0e-6a34-4c3f-9d1e-5f6a7b8c9d0e": false, // A user may have chosen it.
		scope + "api-2b2b8f0e6a348c3f9d1e5f6a7b8c9d0e":     false,
		scope: false,
	} {
		if got := IsCallKey(key); got != want {
			t.Errorf("IsCallKey(%q) = %v, want %v", key, got, want)
		}
	}
}
