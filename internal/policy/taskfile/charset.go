package taskfile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// toUTF8 detects a file's encoding and converts the content to UTF-8 without a byte-order mark.
func toUTF8(data []byte) ([]byte, error) {
	file := Place{}
	switch {
	case bytes.HasPrefix(data, []byte("\xff\xfe\x00\x00")), bytes.HasPrefix(data, []byte("\x00\x00\xfe\xff")):
		return nil, file.errorf("the file is UTF-32: save it as UTF-8")
	case bytes.HasPrefix(data, []byte("PK\x03\x04")), bytes.HasPrefix(data, []byte("\x1f\x8b")):
		return nil, file.errorf("the file is compressed: unpack it first")
	case bytes.HasPrefix(data, []byte("\xff\xfe")), len(data) > 1 && data[0] != 0 && data[1] == 0:
		return fromUTF16(data, unicode.LittleEndian)
	case bytes.HasPrefix(data, []byte("\xfe\xff")), len(data) > 1 && data[0] == 0 && data[1] != 0:
		return fromUTF16(data, unicode.BigEndian)
	}
	data = bytes.TrimPrefix(data, []byte("\xef\xbb\xbf"))
	number := 0
	for line := range bytes.Lines(data) {
		if number++; !utf8.Valid(line) {
			return nil, Place{Line: number}.errorf("the line is not UTF-8: save the file as UTF-8, or use iconv -f WINDOWS-1252 -t UTF-8")
		}
	}
	return data, nil
}

func fromUTF16(data []byte, order unicode.Endianness) ([]byte, error) {
	text, err := unicode.UTF16(order, unicode.UseBOM).NewDecoder().Bytes(data)
	if err != nil {
		return nil, Place{}.errorf("the file is not valid UTF-16: save it as UTF-8")
	}
	return text, nil
}

// jsonEscapes matches the JSON escapes that the YAML parser rejects: escaped slashes and surrogate
// pairs. It also matches escaped backslashes, so that the text after them is not mistaken for an
// escape.
var jsonEscapes = lazyregexp.New(`(\\\\)+|\\/|(\\u[dD][89a-fA-F][0-9a-fA-F]{2})+`)

// toYAML rewrites a match of jsonEscapes as the equivalent YAML escape.
func toYAML(escape []byte) []byte {
	var text string
	if err := json.Unmarshal(slices.Concat([]byte(`"`), escape, []byte(`"`)), &text); err != nil || escape[1] == '\\' {
		return escape
	}
	var b []byte
	for _, r := range text {
		b = fmt.Appendf(b, `\U%08X`, r)
	}
	return b
}
