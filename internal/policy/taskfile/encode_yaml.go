package taskfile

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// Encode returns file as YAML. Parsing the result with [Format.Parse] yields the same File, except
// for positions. Strings that are not valid UTF-8 are written in base64.
func (f Format) Encode(file *File) ([]byte, error) {
	tasks := &yaml.Node{Kind: yaml.MappingNode}
	for _, t := range file.Tasks {
		node, err := f.taskNode(file, t)
		if err != nil {
			return nil, err
		}
		tasks.Content = append(tasks.Content, textNode(t.Name), node)
	}
	root := &yaml.Node{Kind: yaml.MappingNode}
	if file.StatesVersion {
		root.Content = append(root.Content, textNode(versionField), plainNode("2"))
	}
	root.Content = append(root.Content, scheduleNodes(file)...)
	if file.Key != "" {
		root.Content = append(root.Content, textNode("key"), textNode(file.Key))
	}
	root.Content = append(root.Content, f.valueNodes(file.Values)...)
	if len(file.HookDefaults) > 0 {
		root.Content = append(root.Content, textNode("defaults"), &yaml.Node{Kind: yaml.MappingNode, Content: f.valueNodes(file.HookDefaults)})
	}
	if len(file.Params) > 0 {
		root.Content = append(root.Content, textNode("params"), valueNode(Pairs, file.Params))
	}
	root.Content = append(root.Content, textNode("tasks"), tasks)
	var b bytes.Buffer
	encoder := yaml.NewEncoder(&b)
	encoder.SetIndent(2)
	if err := encoder.Encode(root); err != nil {
		return nil, fmt.Errorf("taskfile: %w", err)
	}
	return b.Bytes(), encoder.Close()
}

// valueNodes returns the content of a map with the given fields.
func (f Format) valueNodes(values []Value) (content []*yaml.Node) {
	for _, v := range values {
		field, _ := f.field(v.Field)
		content = append(content, textNode(v.Field), valueNode(field.Kind, v.Texts))
	}
	return content
}

func (f Format) taskNode(file *File, t Task) (*yaml.Node, error) {
	node := &yaml.Node{Kind: yaml.MappingNode}
	switch {
	case t.Payload != nil:
		arguments, err := payloadNode(t.Payload)
		if err != nil {
			return nil, err
		}
		node.Content = []*yaml.Node{textNode(runField), arguments}
	case len(t.Argv) > 0:
		node.Content = []*yaml.Node{textNode(runField), listNode(t.Argv)}
	case t.Shell != "":
		node.Content = []*yaml.Node{textNode(runField), textNode(t.Shell)}
	}
	if len(t.Values)+len(t.After) == 0 {
		return node.Content[1], nil
	}
	for _, field := range f.Fields {
		v, has := t.Value(field.Name)
		for _, l := range t.After {
			if l.Field == field.Name {
				v.Texts, has = append(v.Texts[:len(v.Texts):len(v.Texts)], file.Tasks[l.Task].Name), true
			}
		}
		switch {
		case v.IsJSON:
			var list yaml.Node // Decoding the JSON would lose the order of its fields.
			if err := yaml.Unmarshal([]byte("["+strings.Join(v.Texts, ", ")+"]"), &list); err != nil {
				return nil, fmt.Errorf("taskfile: %s: %w", field.Name, err)
			}
			node.Content = append(node.Content, textNode(field.Name), list.Content[0])
		case has && field.Name == sourceField && t.ItemFormat != "":
			node.Content = append(node.Content, textNode(field.Name), sourceNode(v.Texts[0], t.ItemFormat))
		case has:
			node.Content = append(node.Content, textNode(field.Name), valueNode(field.Kind, v.Texts))
		}
	}
	return node, nil
}

func valueNode(kind Kind, texts []string) *yaml.Node {
	switch {
	case kind == Pairs:
		pairs := &yaml.Node{Kind: yaml.MappingNode}
		for _, text := range texts {
			name, value, ok := strings.Cut(text, "=")
			node := textNode(value)
			if !ok {
				node = &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null"}
			}
			pairs.Content = append(pairs.Content, textNode(name), node)
		}
		return pairs
	case len(texts) != 1:
		return listNode(texts)
	case kind != Text:
		return plainNode(texts[0])
	}
	return textNode(texts[0])
}

// plainValue matches integers and booleans, which are written without quotes.
var plainValue = lazyregexp.New(`^(0|-?[1-9][0-9]*|true|false)$`)

func plainNode(text string) *yaml.Node {
	if plainValue().MatchString(text) {
		return &yaml.Node{Kind: yaml.ScalarNode, Value: text}
	}
	return textNode(text)
}

func listNode(texts []string) *yaml.Node {
	list := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	for _, text := range texts {
		if len(text) > 60 || strings.Contains(text, "\n") {
			list.Style = 0
		}
		list.Content = append(list.Content, plainNode(text))
	}
	return list
}

// textNode returns a string node, which is quoted if YAML would otherwise read it as another type.
func textNode(text string) *yaml.Node {
	if !utf8.ValidString(text) {
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!binary", Value: base64.StdEncoding.EncodeToString([]byte(text))}
	}
	node := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
	if text == "<<" { // The encoder would leave "<<" unquoted, and YAML would parse it as a merge key.
		node.Style = yaml.DoubleQuotedStyle
	}
	return node
}
