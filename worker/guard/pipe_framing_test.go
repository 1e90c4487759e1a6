package guard

import (
	"bytes"
	"errors"
	"io"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

var fields = cmp.AllowUnexported(Request{}, End{})

func TestFramesRoundTrip(t *testing.T) {
	start := Request{
		id: 7, Lease: 3, Path: "/bin/sh", Argv: []string{"sh", "-c", "\xff\x00"}, Env: []string{"A=1"}, Stdin: "/i",
		Dir: "/", tag: "m", Stdout: "/o", Stderr: "/e", Limit: 1 << 40, Total: 1 << 50, Share: 5, Cgroup: "/c", OwnsCgroup: true, HasMemoryLimit: true,
		RaisesOOMScore: true, Short: true, Mask: []string{"hunter2", "\xff\xff"}, As: &syscall.Credential{Uid: 1000, Gid: 1 << 31, Groups: []uint32{4, 27}},
	}
	end := End{
		id: 8, Revoked: true, Warned: true, Unkillable: true, Errno: 2, GuardFault: true, Code: -1, Signal: 9,
		Stdout: Output{Bytes: 5, Tail: []byte("hello")}, Stderr: Output{Fault: "full"},
	}
	var b []byte
	b = appendLease(b, frameExtend, 3, -5)
	b = appendFrame(b, frameStart, start.append)
	b = appendCommand(b, frameSignal, 7, 15)
	b = appendNumber(b, frameRevoke, 3)
	b = appendFrame(b, frameEnded, end.append)

	r := newFrameReader(bytes.NewReader(b))
	next := func(want byte) []byte {
		kind, payload, err := r.next()
		if err != nil || kind != want {
			t.Fatalf("next = %q, %v, want %q", kind, err, want)
		}
		return payload
	}
	if lease, deadline, err := decodeLease(next(frameExtend)); lease != 3 || deadline != -5 || err != nil {
		t.Errorf("extend = %d, %d, %v", lease, deadline, err)
	}
	var gotStart Request
	if err := gotStart.decode(next(frameStart)); err != nil || !cmp.Equal(gotStart, start, fields) {
		t.Errorf("start = %+v, %v", gotStart, err)
	}
	if id, sig, err := decodeCommand(next(frameSignal)); id != 7 || sig != 15 || err != nil {
		t.Errorf("signal = %d, %d, %v", id, sig, err)
	}
	if lease, err := decodeNumber(next(frameRevoke)); lease != 3 || err != nil {
		t.Errorf("revoke = %d, %v", lease, err)
	}
	var gotEnd End
	if err := gotEnd.decode(next(frameEnded)); err != nil || !cmp.Equal(gotEnd, end, cmpopts.EquateEmpty(), fields) {
		t.Errorf("ended = %+v, %v", gotEnd, err)
	}
	if _, _, err := r.next(); !errors.Is(err, io.EOF) {
		t.Errorf("at the end: %v, want EOF", err)
	}
}

// A worker of release 0.1.0 may keep running after its executable was replaced. It
// then sends requests in the old format to a newer guard.
func TestDecodeRequestWithoutOptionalFields(t *testing.T) {
	const sent = "\x07\x03\x07/bin/sh\x01\x02sh\x01\x03A=1\x01/\x01m\x02/o\x02/e\x14"
	want := Request{
		id: 7, Lease: 3, Path: "/bin/sh", Argv: []string{"sh"}, Env: []string{"A=1"},
		Dir: "/", tag: "m", Stdout: "/o", Stderr: "/e", Limit: 10,
	}
	var got Request
	if err := got.decode([]byte(sent)); err != nil || !cmp.Equal(got, want, fields) {
		t.Errorf("got %+v, %v", got, err)
	}
}

// No input may cause a panic or an allocation larger than the input.
func FuzzFrames(f *testing.F) {
	start := Request{Argv: []string{"a", ""}, Env: []string{"B=2"}}
	f.Add(appendFrame(nil, frameStart, start.append))
	f.Add(appendFrame(nil, frameEnded, new(End).append))
	f.Add([]byte{0xff, 0xff, 0xff, 0xff, 'S'})
	f.Fuzz(func(t *testing.T, b []byte) {
		r := newFrameReader(bytes.NewReader(b))
		for {
			kind, payload, err := r.next()
			if err != nil {
				return
			}
			var s Request
			if s.decode(payload) == nil && kind == frameStart {
				var again Request
				if err := again.decode(s.append(nil)); err != nil || !cmp.Equal(again, s, fields) {
					t.Fatalf("%+v came back as %+v, %v", s, again, err)
				}
			}
			_ = new(End).decode(payload)
		}
	})
}
