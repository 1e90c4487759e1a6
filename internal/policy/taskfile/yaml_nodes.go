package taskfile

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

func placeOf(n *yaml.Node) Place { return Place{n.Line, n.Column} }

// A parser converts the YAML nodes of one file into tasks.
type parser struct {
	Format
	values, texts int  // nodes and string bytes read so far
	isJSON        bool // the file is JSON, in which null is never meant as text
}

// A pair is one entry of a YAML map.
type pair struct {
	name  string
	at    Place
	value *yaml.Node
}

// count adds the node n to the parser's node and byte totals, and returns an error if a total
// exceeds its limit. This keeps aliases from expanding a small file without bound.
func (r *parser) count(n *yaml.Node) error {
	r.values++
	r.texts += len(n.Value)
	if r.values > maxValues || r.texts > maxTexts {
		return placeOf(n).errorf("the file is too large once its aliases are expanded")
	}
	return nil
}

// resolveAlias returns the node that an alias refers to, or n itself if it is not an alias.
func resolveAlias(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// pairs returns the entries of a YAML map, including entries merged in with "<<". The what
// parameter is the map's name in error messages.
func (r *parser) pairs(n *yaml.Node, what string, depth int) ([]pair, error) {
	m := resolveAlias(n)
	if strings.Contains(m.Value, ":"+noBreak) {
		return nil, placeOf(n).errorf("%s has %s", what, noBreakText)
	}
	if m.Kind != yaml.MappingNode {
		return nil, placeOf(n).errorf("%s must be a map of names to values", what)
	}
	var all []pair
	var merged []*yaml.Node
	for i := 0; i+1 < len(m.Content); i += 2 {
		key, value := m.Content[i], m.Content[i+1]
		if err := r.count(key); err != nil {
			return nil, err
		}
		if key.Kind == yaml.ScalarNode && key.Tag == "!!merge" {
			if merged = []*yaml.Node{value}; resolveAlias(value).Kind == yaml.SequenceNode {
				merged = resolveAlias(value).Content
			}
			continue
		}
		name, err := r.text(key, "a name")
		if err != nil {
			return nil, err
		}
		all = append(all, pair{name, placeOf(key), value})
	}
	seen := make(map[string]Place, len(all))
	for _, p := range all {
		if first, twice := seen[p.name]; twice {
			return nil, p.at.errorf("%s is defined twice, first in line %d", p.name, first.Line)
		}
		seen[p.name] = p.at
	}
	for _, from := range merged {
		if depth == maxMerges {
			return nil, placeOf(from).errorf("merged maps are nested too deeply")
		}
		more, err := r.pairs(from, "the merged value", depth+1)
		if err != nil {
			return nil, err
		}
		for _, p := range more {
			if _, has := seen[p.name]; !has {
				seen[p.name] = p.at
				all = append(all, p)
			}
		}
	}
	return all, nil
}

// text returns a scalar as written in the file. The what parameter is the value's name in error
// messages.
func (r *parser) text(n *yaml.Node, what string) (string, error) {
	s := resolveAlias(n)
	if err := r.count(s); err != nil {
		return "", err
	}
	if s.Kind != yaml.ScalarNode {
		return "", placeOf(n).errorf("%s must be a string", what)
	}
	if s.Tag == "!!null" {
		return "", placeOf(n).errorf("%s has no value", what)
	}
	if s.Tag == "!!binary" {
		data, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(s.Value), ""))
		if err != nil {
			return "", placeOf(n).errorf("%s is not base64", what)
		}
		return string(data), nil
	}
	return s.Value, nil
}

// list returns a list of scalars. It treats a single scalar as a list of one.
func (r *parser) list(n *yaml.Node, what string) (texts []string, err error) {
	all := []*yaml.Node{n}
	if s := resolveAlias(n); s.Kind == yaml.SequenceNode {
		if all = s.Content; len(all) == 0 {
			return nil, placeOf(n).errorf("%s is empty", what)
		}
	}
	for _, one := range all {
		text, err := r.text(one, what)
		if err != nil {
			return nil, err
		}
		texts = append(texts, text)
	}
	return texts, nil
}

// hasStructuredItems reports whether a node is a list with a map or another list.
func hasStructuredItems(n *yaml.Node) bool {
	list := resolveAlias(n)
	return list.Kind == yaml.SequenceNode && slices.ContainsFunc(list.Content, func(item *yaml.Node) bool {
		return resolveAlias(item).Kind != yaml.ScalarNode
	})
}

// items returns the entries of a list as JSON.
func (r *parser) items(n *yaml.Node) (texts []string, err error) {
	for _, item := range resolveAlias(n).Content {
		data, err := r.payload(item)
		if err != nil {
			return nil, err
		}
		texts = append(texts, string(data))
	}
	return texts, nil
}

// maxDepth limits the nesting of lists and maps in a payload.
const maxDepth = 100

// payload converts any YAML value to JSON.
func (r *parser) payload(n *yaml.Node) (json.RawMessage, error) {
	var b bytes.Buffer
	err := r.writeJSON(&b, n, 0)
	return b.Bytes(), err
}

func (r *parser) writeJSON(b *bytes.Buffer, n *yaml.Node, depth int) error {
	if depth > maxDepth {
		return placeOf(n).errorf("%s has lists and maps nested more than %d levels deep", runField, maxDepth)
	}
	switch v := resolveAlias(n); v.Kind {
	case yaml.MappingNode:
		pairs, err := r.pairs(n, runField, 0)
		if err != nil {
			return err
		}
		b.WriteByte('{')
		for i, p := range pairs {
			if i > 0 {
				b.WriteByte(',')
			}
			b.Write(quote(p.name))
			b.WriteByte(':')
			if err := r.writeJSON(b, p.value, depth+1); err != nil {
				return err
			}
		}
		b.WriteByte('}')
	case yaml.SequenceNode:
		b.WriteByte('[')
		for i, one := range v.Content {
			if i > 0 {
				b.WriteByte(',')
			}
			if err := r.writeJSON(b, one, depth+1); err != nil {
				return err
			}
		}
		b.WriteByte(']')
	default:
		if err := r.count(v); err != nil {
			return err
		}
		data, err := scalarJSON(v)
		if err != nil {
			return placeOf(n).errorf("%v", err)
		}
		b.Write(data)
	}
	return nil
}

func scalarJSON(v *yaml.Node) ([]byte, error) {
	switch v.Tag {
	case "!!null", "!!bool", "!!int", "!!float":
		if json.Valid([]byte(v.Value)) {
			return []byte(v.Value), nil // keep the original spelling
		}
		if ambiguousNumber().MatchString(v.Value) {
			return nil, fmt.Errorf("%.60s is ambiguous in YAML: put it in quotes, or write a plain decimal number", v.Value)
		}
		var value any
		if err := v.Decode(&value); err != nil {
			return nil, fmt.Errorf("%.60q is not a valid %s", v.Value, v.Tag[2:])
		}
		data, err := json.Marshal(value)
		if err != nil {
			return nil, fmt.Errorf("%.60q cannot be represented in JSON", v.Value)
		}
		return data, nil
	}
	return quote(v.Value), nil
}

// quote encodes text as a JSON string, without HTML escapes.
func quote(text string) []byte {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // encoding a string into a bytes.Buffer cannot fail
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}

// payloadNode converts a JSON payload to a YAML node.
func payloadNode(payload json.RawMessage) (*yaml.Node, error) {
	decoder := json.NewDecoder(bytes.NewReader(payload))
	decoder.UseNumber()
	var value any
	if err := decoder.Decode(&value); err != nil {
		return nil, fmt.Errorf("taskfile: payload: %w", err)
	}
	var text bytes.Buffer // the payload, re-encoded without JSON escapes that the YAML parser rejects
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return nil, fmt.Errorf("taskfile: payload: %w", err)
	}
	var doc yaml.Node
	if err := yaml.Unmarshal(text.Bytes(), &doc); err != nil {
		return nil, fmt.Errorf("taskfile: payload: %w", err)
	}
	return doc.Content[0], nil
}
