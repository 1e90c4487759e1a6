package inventory

import "testing"

func TestMergeOmitsForeignLoopbackAddresses(t *testing.T) {
	got := merge([]Endpoint{
		{URL: "https://b", CA: "ca\n"}, {URL: "https://a", CA: "ca\n"}, {URL: "https://a", CA: "ca\n"},
		{URL: "http://127.0.0.1:1", Network: "here"}, {URL: "http://127.0.0.1:2", Network: "there"},
	}, "here")
	if want := (Endpoint{URL: "http://127.0.0.1:1,https://a,https://b", CA: "ca\n"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
