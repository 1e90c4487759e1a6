package secret

import (
	"math/rand/v2"
	"strings"
	"testing"
)

func TestMasksCommonFormsOfAValue(t *testing.T) {
	for _, tc := range []struct {
		values     []string
		text, want string
	}{
		{nil, "hunter2", "hunter2"},
		{[]string{"hunter2"}, "a hunter2hunter2 b hunter", "a ****** b hunter"},
		{[]string{"abcdef", "defghi"}, "-abcdefghi-", "-***-"},
		{[]string{"abcdefgh", "cdef"}, "abcdefg abcdefgh", "ab***g ***"},
		{[]string{`p"a<s s`}, `"p\"a\u003cs s" "p\"a<s s" ?p=p%22a%3Cs+s`, `"***" "***" ?p=***`},
		{[]string{"{\nfirst line\r\nsecond line\n}\n"}, "{ 2: second line }", "{ 2: *** }"},
		{[]string{"ab\ncd\n"}, "ab cd", "***"},
	} {
		if got := string(NewMasker(tc.values).Bytes([]byte(tc.text))); got != tc.want {
			t.Errorf("masking %q in %q: got %q, want %q", tc.values, tc.text, got, tc.want)
		}
	}
}

func TestExcerptMasksATruncatedValue(t *testing.T) {
	m := NewMasker([]string{"hunter2hunter3"})
	for text, want := range map[string]string{"a hunter2h": "a ***", "a hun": "a hun", "hunter2hunter3 b": "*** b", "": ""} {
		if got := m.Excerpt(text); got != want {
			t.Errorf("Excerpt(%q) = %q, want %q", text, got, want)
		}
	}
}

// maskSlowly is the reference implementation.
func maskSlowly(values []string, text string) string {
	var out strings.Builder
	end := 0 // of the current replacement
	for i := range len(text) {
		isInside := i < end
		for _, value := range values {
			for _, pattern := range patterns(value) {
				if strings.HasPrefix(text[i:], pattern) {
					end = max(end, i+len(pattern))
				}
			}
		}
		if i >= end {
			out.WriteByte(text[i])
		} else if !isInside {
			out.WriteString(MaskReplacement)
		}
	}
	return out.String()
}

func checkChunks(t *testing.T, values []string, text string, size int) {
	t.Helper()
	s := NewMasker(values).Stream()
	var got []byte
	for i := 0; i < len(text); i += size {
		got = s.Append(got, []byte(text[i:min(i+size, len(text))]))
	}
	if got, want := string(s.Flush(got)), maskSlowly(values, text); got != want {
		t.Fatalf("masking %q in %q in chunks of %d: got %q, want %q", values, text, size, got, want)
	}
}

func TestChunkBoundariesDoNotMatter(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	random := func(n int) string {
		b := make([]byte, n)
		for i := range b {
			b[i] = "ab"[r.IntN(2)]
		}
		return string(b)
	}
	for range 500 {
		checkChunks(t, []string{random(4 + r.IntN(3)), random(4 + r.IntN(6))}, random(r.IntN(40)), 1+r.IntN(9))
	}
}

func FuzzStream(f *testing.F) {
	f.Add("abab", "bab\nlong line", "xababab\nlong line", uint8(2))
	f.Fuzz(func(t *testing.T, a, b, text string, size uint8) { checkChunks(t, []string{a, b}, text, 1+int(size)) })
}
