package task

import (
	"os"
	"strings"
	"testing"
)

// Programs in other languages learn from docs/internals/znodes.md when a spec must list a capability.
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
