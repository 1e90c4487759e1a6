package taskfile

import (
	"bytes"
	"slices"
	"unicode/utf8"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"go.yaml.in/yaml/v3"
)

// standardTags lists the YAML tags that a workflow file may contain.
var standardTags = []string{"!!str", "!!binary", "!!int", "!!float", "!!bool", "!!null", "!!timestamp", "!!map", "!!seq", "!!merge"}

// checkTags rejects YAML tags that would remove text from a value. To YAML, the first word of
// "! grep -q x f" is a tag. The data parameter is the source of doc.
func checkTags(doc *yaml.Node, data []byte) error {
	if !bytes.Contains(data, []byte("!")) {
		return nil
	}
	tagged := tagPlaces(data)
	var check func(n *yaml.Node) error
	check = func(n *yaml.Node) error {
		explicit := n.Style&yaml.TaggedStyle != 0
		switch {
		case explicit && !slices.Contains(standardTags, n.Tag):
			return placeOf(n).errorf("YAML reads %.40s as a tag and drops it: put the whole value in quotes", n.Tag)
		case !explicit && tagged[placeOf(n)] && (n.Kind == yaml.ScalarNode || n.Style&yaml.FlowStyle != 0):
			return placeOf(n).errorf("YAML reads the leading ! as a tag and drops it: put the whole value in quotes")
		}
		for _, child := range n.Content {
			if err := check(child); err != nil {
				return err
			}
		}
		return nil
	}
	return check(doc)
}

var anchorAndTag = lazyregexp.New(`^&[\w-]+\s+!`)

// tagPlaces returns the places at which a node would begin with a tag. The YAML parser keeps no
// trace of the tag "!" other than the node's position.
func tagPlaces(data []byte) map[Place]bool {
	places := make(map[Place]bool)
	data = bytes.TrimPrefix(data, []byte("\ufeff"))
	for at := (Place{1, 1}); len(data) > 0; {
		r, size := utf8.DecodeRune(data)
		if r == '!' || r == '&' && anchorAndTag().Match(data) {
			places[at] = true
		}
		switch data = data[size:]; {
		case r == '\r' && bytes.HasPrefix(data, []byte("\n")):
		case r == '\n', r == '\r', r == '\u0085', r == '\u2028', r == '\u2029':
			at = Place{at.Line + 1, 1}
		default:
			at.Column++
		}
	}
	return places
}

// ambiguousNumber matches what YAML reads as a number although it may be an identifier, such as the
// postal code 01234 (octal), the phone number +4930123 or the date 2027_01.
var ambiguousNumber = lazyregexp.New(`^\+|^-?0\d|_`)
