package blob

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

var errLost = errors.New("a part is lost")

// digits returns the content "0123456789", of which the bytes that are shown as dots are lost.
func digits(available string) Download {
	return Download{Size: 10, ETag: `"a"`, Write: func(w io.Writer) (lost error) {
		for i, digit := range []byte(available) {
			if digit == '.' {
				lost = errLost
				continue
			}
			w.(*body).SetOffset(int64(i))
			if _, err := w.Write([]byte{digit}); err != nil {
				return err
			}
		}
		return lost
	}}
}

// changing returns measured content that differs when it is produced again.
func changing(text, later string) Download {
	c, _ := MeasureDownload(func(w io.Writer) error {
		_, err := io.WriteString(w, text)
		text = later
		return err
	}, func(int64) bool { return false })
	return c
}

// respond describes the response as its status, Content-Length and body, or as Serve's error.
func respond(c Download, headers string) (text string) {
	w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)
	for header := range strings.FieldsSeq(headers) {
		name, value, _ := strings.Cut(header, ":")
		r.Header.Set(name, value)
	}
	describe := func() string { return fmt.Sprintf("%d %s %s", w.Code, w.Header().Get("Content-Length"), w.Body) }
	defer func() {
		if recover() == http.ErrAbortHandler {
			text = describe() + " aborted"
		}
	}()
	if err := ServeDownload(w, r, c); err != nil {
		return err.Error() + w.Body.String()
	}
	return strings.TrimSpace(describe())
}

func TestServe(t *testing.T) {
	whole := digits("0123456789")
	for _, tt := range []struct {
		name          string
		content       Download
		headers, want string
	}{
		{"whole", whole, "", "200 10 0123456789"},
		{"empty", DownloadOf(nil), "", "200 0"},
		{"range", whole, "Range:bytes=2-4", "206 3 234"},
		{"beyond the end", whole, "Range:bytes=10-", "range not satisfiable: the content has 10 bytes"},
		{"same tag", whole, `Range:bytes=8- If-Range:"a"`, "206 2 89"},
		{"other tag", whole, `Range:bytes=80- If-Range:"b"`, "200 10 0123456789"},
		{"weak tag", whole, `Range:bytes=8- If-Range:W/"a"`, "200 10 0123456789"},
		{"not modified", whole, `If-None-Match:"b",W/"a"`, "304"},
		{"precondition", whole, `If-Match:"b"`, ErrPrecondition.Error()},
		{"lost start", digits("......6789"), "", errLost.Error()},
		{"range in the lost start", digits("......6789"), "Range:bytes=0-1", errLost.Error()},
		{"range after the lost start", digits("......6789"), "Range:bytes=-3", "206 3 789"},
		{"lost middle", digits("012...6789"), "", "200 10 012 aborted"},
		{"too short", digits("012"), "", "200 10 012 aborted"},
		{"grown", changing("abc", "abcd"), "", "200 3 abc"},
		{"replaced", changing("abc", "xyz"), "", "200 3 xy aborted"},
		{"range of replaced", changing("abc", "xyz"), "Range:bytes=0-1", "206 2 x aborted"},
	} {
		if got := respond(tt.content, tt.headers); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func FuzzParseRange(f *testing.F) {
	for _, header := range []string{"bytes=0-0", "bytes=-5", "bytes=9-", "bytes=-0", "bytes=1-2,4-5", "lines=1-"} {
		f.Add(header, uint32(7))
	}
	f.Fuzz(func(t *testing.T, header string, size uint32) {
		if first, last, ok := parseRange(header, int64(size)); ok && (first < 0 || last >= int64(size)) {
			t.Errorf("got %d-%d", first, last)
		}
	})
}
