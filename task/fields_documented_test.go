package task

import (
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

// docs/internals/znodes.md is the specification for programs in other languages. It must mention every field of
// every record in that record's section.
func TestEveryFieldIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../docs/internals/znodes.md")
	if err != nil {
		t.Fatal(err)
	}
	sections := make(map[string]string)
	for _, section := range regexp.MustCompile(`(?m)^## `).Split(string(page), -1) {
		title, text, _ := strings.Cut(section, "\n")
		sections[title] = text
	}
	for title, record := range map[string]any{ // each key is a section title; any text after a comma only makes the key unique
		"Spec": Spec{}, "Attempt": Attempt{}, "Assignment": Assignment{}, "Registration": Registration{}, "Term": Term{},
		"Queues": Queue{}, "Schedules": Schedule{}, "Limits": Limit{}, "Limits, in their root": Started{}, "Limits, each start": Start{}, "Drain": Drain{}, "Idempotency keys": Key{}, "Idempotency keys, in /tasks": Keyed{}, "History": Finished{}, "History, in its root": HistoryTotal{},
	} {
		title, _, _ := strings.Cut(title, ",")
		for _, field := range reflect.VisibleFields(reflect.TypeOf(record)) {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if !field.Anonymous && !strings.Contains(sections[title], "`"+name+"`") {
				t.Errorf("docs/internals/znodes.md, section %q, does not mention %q", title, name)
			}
		}
	}
}

func TestEveryCapabilityIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../docs/internals/znodes.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, word := range Words() {
		if !strings.Contains(string(page), "`"+word+"`") {
			t.Errorf("docs/internals/znodes.md does not mention the capability %q", word)
		}
	}
}
