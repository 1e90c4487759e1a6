package records

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
)

// This file describes how the history keeps the data that a finished task needs in order to run again, if
// that data does not fit into the task's record.
//
// The data is divided into parts. Each part is one znode under [DefinitionsPath], named after the hash of its content, so tasks
// that have a part in common share its znode. A history record lists its parts in a [DefinitionRef].

// DefinitionsPath is the parent of all parts. It is not a child of /history, because clients list that znode, and masters
// of mw 1.2 expect only blocks there.
const DefinitionsPath = "/history-definitions"

// A DefinitionDigest names a part. It is the SHA-256 hash of the part's content, in hexadecimal.
type DefinitionDigest string

// DefinitionDigestOf returns the name of the part with the given content.
func DefinitionDigestOf(content []byte) DefinitionDigest {
	sum := sha256.Sum256(content)
	return DefinitionDigest(hex.EncodeToString(sum[:]))
}

// IsValid reports whether d has the form of a digest.
func (d DefinitionDigest) IsValid() bool {
	return len(d) == 2*sha256.Size && strings.Trim(string(d), "0123456789abcdef") == ""
}

// Path returns the path of the part's znode.
func (d DefinitionDigest) Path() string { return DefinitionsPath + "/" + string(d) }

// A DefinitionRef is the field of a history record that refers to the task's parts.
type DefinitionRef struct {
	// Spec names the parts with the spec's largest fields, so that runs of the same work share them. The spec is the
	// union of the JSON objects in these parts and of Fields. A single part without Fields is the spec itself, which
	// may be plain text. The list is empty if the record has the whole spec.
	Spec []DefinitionDigest `json:"spec,omitempty"`

	// Fields holds the rest of the spec. It is empty if the record has the whole spec.
	Fields json.RawMessage `json:"fields,omitempty"`

	Inputs bool `json:"inputs,omitempty"` // the spec may refer to the blob store; the record's own spec then keeps its inputs, for 1.2 masters

	// Attempt is the whole record of the last attempt. It is kept for the manifest of a workflow, and for the result
	// of a step.
	Attempt DefinitionDigest `json:"attempt,omitempty"`

	Children map[string]DefinitionDigest `json:"children,omitempty"` // the parts that hold the task's hold, values, progress and results, by znode name
	Elements bool                        `json:"elements,omitempty"` // Children has all values, states and results of an array
}

// Digests returns the parts that r refers to, possibly with duplicates. It omits malformed digests.
func (r *DefinitionRef) Digests() []DefinitionDigest {
	all := slices.Concat(r.Spec, []DefinitionDigest{r.Attempt}, slices.Collect(maps.Values(r.Children)))
	return slices.DeleteFunc(all, func(d DefinitionDigest) bool { return !d.IsValid() })
}

// DefinitionParts holds the contents of parts.
type DefinitionParts map[DefinitionDigest][]byte

// Add adds a part and returns its name.
func (p DefinitionParts) Add(content []byte) DefinitionDigest {
	d := DefinitionDigestOf(content)
	p[d] = content
	return d
}

// compressors pools gzip writers, because each allocates about 1 MB.
var compressors = sync.Pool{New: func() any {
	zw, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // cannot fail: the level is valid
	return zw
}}

// PackDefinition returns the data of a part's znode.
func PackDefinition(content []byte) []byte {
	var out bytes.Buffer
	zw := compressors.Get().(*gzip.Writer)
	defer compressors.Put(zw)
	zw.Reset(&out)
	zw.Write(content) // writing to a bytes.Buffer cannot fail
	zw.Close()
	return out.Bytes()
}

// maxContent bounds the memory that a damaged part can take. A part was once the data of a znode, and is far smaller.
const maxContent = 16 << 20

// UnpackDefinition is the inverse of [PackDefinition]. The ok result is false if the data does not hold the part d.
func UnpackDefinition(d DefinitionDigest, data []byte) (content []byte, ok bool) {
	zr, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, false
	}
	content, err = io.ReadAll(io.LimitReader(zr, maxContent))
	if err != nil || DefinitionDigestOf(content) != d {
		return nil, false
	}
	return content, true
}
