package inventory

import "testing"

func TestMergePinsOnlyIfEveryMasterHasAPin(t *testing.T) {
	records := []Endpoint{{URL: "http://a", Pin: "a\n"}, {URL: "http://b", Pin: "b\n"}, {URL: "http://c", Pin: "a\n"}}
	if got := merge(records, "").Pin; got != "a\nb\n" {
		t.Errorf("got %q, want both pins", got)
	}
	if got := merge(append(records, Endpoint{URL: "https://d"}), "").Pin; got != "" {
		t.Errorf("got %q, want no pin", got)
	}
}

func TestMergeOmitsForeignLoopbackAddresses(t *testing.T) {
	got := merge([]Endpoint{
		{URL: "https://b", CA: "ca\n"}, {URL: "https://a", CA: "ca\n"}, {URL: "https://a", CA: "ca\n"},
		{URL: "http://127.0.0.1:1", Network: "here"}, {URL: "http://127.0.0.1:2", Network: "there"},
	}, "here")
	if want := (Endpoint{URL: "http://127.0.0.1:1,https://a,https://b", CA: "ca\n"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
