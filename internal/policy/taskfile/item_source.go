package taskfile

import (
	"slices"

	"go.yaml.in/yaml/v3"
)

// sourceField names the source of a fan-out. It can be a map with the source and its format.
const sourceField = "each-from"

// itemFormats lists the values of [Task].ItemFormat.
var itemFormats = []string{"lines", "json", "jsonl"}

// source parses the map form of each-from.
func (r *parser) source(n *yaml.Node) (steps []string, format string, _ error) {
	pairs, err := r.pairs(n, sourceField, 0)
	if err != nil {
		return nil, "", err
	}
	for _, p := range pairs {
		switch text, err := r.text(p.value, p.name); {
		case err != nil:
			return nil, "", err
		case p.name == "step":
			steps = []string{text}
		case p.name != "format":
			return nil, "", p.at.errorf("%s has no field %.60q; it has step and format", sourceField, p.name)
		case !slices.Contains(itemFormats, text):
			return nil, "", placeOf(p.value).errorf("format is %.40q, want lines, json or jsonl", text)
		default:
			format = text
		}
	}
	if steps == nil {
		return nil, "", placeOf(n).errorf("%s has no step: write {step: NAME, format: json}", sourceField)
	}
	return steps, format, nil
}

func sourceNode(step, format string) *yaml.Node {
	content := []*yaml.Node{textNode("step"), textNode(step), textNode("format"), textNode(format)}
	return &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle, Content: content}
}

// sourceSchema describes the map form of each-from.
func sourceSchema() object {
	return object{
		"type": "object", "additionalProperties": false, "required": []string{"step"},
		"properties": object{"step": object{"type": []string{"string", "number"}}, "format": object{"enum": itemFormats}},
	}
}
