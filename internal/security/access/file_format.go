package access

import (
	"bytes"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A document is the syntax shared by access files and authority files: a header line that names the
// kind of file, "key: value" lines, and PEM blocks.
type document struct {
	fields []field
	blocks []*pem.Block
}

type field struct{ key, value string }

// get returns the first value of a key, or "".
func (d document) get(key string) string {
	for value := range d.all(key) {
		return value
	}
	return ""
}

// all yields the values of a key.
func (d document) all(key string) func(func(string) bool) {
	return func(yield func(string) bool) {
		for _, f := range d.fields {
			if f.key == key && !yield(f.value) {
				return
			}
		}
	}
}

// recopyHint is the remedy for a file that was damaged in transit.
const recopyHint = "copy the whole file again"

// parseDocument parses a file of the given kind, "access" or "authority". Its error texts have no
// subject, as in "is empty: …", because the caller puts the file's name in front.
func parseDocument(kind string, text []byte) (d document, err error) {
	if bytes.HasPrefix(text, []byte{0xff, 0xfe}) || bytes.HasPrefix(text, []byte{0xfe, 0xff}) {
		return d, errors.New("is in UTF-16: save it as plain text, UTF-8 or ASCII")
	}
	lines := strings.Split(strings.TrimPrefix(string(text), "\ufeff"), "\n")
	for i, line := range lines {
		lines[i] = strings.TrimRight(line, " \t\r\u00a0")
	}
	first := slices.IndexFunc(lines, func(line string) bool { return line != "" })
	if first < 0 {
		return d, errors.New("is empty: " + recopyHint)
	}
	if err := checkHeader(kind, lines[first]); err != nil {
		return d, err
	}
	head := true
	for i := first + 1; i < len(lines); i++ {
		line := lines[i]
		if strings.HasPrefix(strings.TrimSpace(line), "-----BEGIN ") {
			head = false
			if !strings.HasPrefix(line, "-") {
				return d, fmt.Errorf("has spaces at the start of line %d, where a PEM block begins: remove them, or %s", i+1, recopyHint)
			}
			end := slices.IndexFunc(lines[i+1:], func(l string) bool { return strings.HasPrefix(strings.TrimSpace(l), "-----") })
			if end < 0 || !strings.HasPrefix(strings.TrimSpace(lines[i+1+end]), "-----END ") {
				return d, fmt.Errorf("is truncated in the PEM block that begins in line %d: %s", i+1, recopyHint)
			}
			last := i + 1 + end
			block, _ := pem.Decode([]byte(strings.Join(lines[i:last+1], "\n") + "\n"))
			if block == nil {
				return d, fmt.Errorf("is damaged between lines %d and %d: %s", i+1, last+1, recopyHint)
			}
			d.blocks = append(d.blocks, block)
			i = last
			continue
		}
		if key, value, ok := strings.Cut(line, ":"); ok && head {
			d.fields = append(d.fields, field{strings.TrimSpace(key), strings.TrimSpace(value)})
		}
	}
	return d, nil
}

// checkHeader returns an error unless line is the header of the given kind of file. If line is the
// header of another known kind of file, the error names that kind.
func checkHeader(kind, line string) error {
	words := strings.Fields(line)
	want := []string{"mw", kind, "1"}
	switch {
	case slices.Equal(words, want):
		return nil
	case len(words) == 3 && words[0] == "mw" && words[1] == kind:
		return fmt.Errorf("has format version %q, which this mw does not support: install a newer mw", words[2])
	case len(words) == 3 && words[0] == "mw" && words[1] == "authority":
		return errors.New(`is the authority, not an access file: keep it on one machine, and create a file for this machine with "mw access issue"`)
	case len(words) == 3 && words[0] == "mw" && words[1] == "access":
		return errors.New("is a machine's access file, not the authority")
	case strings.HasPrefix(line, "-----BEGIN "):
		return fmt.Errorf("begins with PEM instead of the line %q: %s; to use your own certificates, pass --tls-cert and --tls-ca", strings.Join(want, " "), recopyHint)
	}
	return fmt.Errorf("does not begin with the line %q: %s", strings.Join(want, " "), recopyHint)
}

// encode returns the document's text, with the header for the given kind.
func (d document) encode(kind string) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "mw %s 1\n", kind)
	for _, f := range d.fields {
		fmt.Fprintf(&b, "%s: %s\n", f.key, f.value)
	}
	for _, block := range d.blocks {
		b.Write(pem.EncodeToMemory(block))
	}
	return b.Bytes()
}
