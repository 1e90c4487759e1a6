package taskindex

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/task"
)

// maxText is the number of bytes of a name or a command that the web UI searches. It appends an ellipsis to a longer text.
const maxText = 240

// A Text is a Bloom filter of the bytes and trigrams in the names and commands of one block, in lower case. It rules out
// substrings for the whole block, which suits a backlog of similar tasks. The zero Text is empty.
type Text [32]uint64

// Add records the name and the command of a task, as [workflow.CommandText] formats it without a handler's private
// arguments. It runs for every task in the scheduler's loop, so it does not allocate for ASCII text.
func (t *Text) Add(spec *task.Spec) {
	t.addJoined("", spec.Name)
	switch words, isScript := workflow.ScriptCommand(spec.Argv); {
	case spec.Handler != "":
		t.addJoined("", "(handler ", spec.Handler, ")")
	case isScript:
		t.addJoined(" ", words...)
	case len(spec.Argv) > 0:
		t.addJoined(" ", spec.Argv...)
	default:
		t.addJoined("", spec.Shell)
	}
}

func (t *Text) addJoined(separator string, parts ...string) {
	var buffer [maxText]byte
	n := 0
	for i := 0; i < len(parts) && n < maxText; i++ {
		n += copy(buffer[n:], parts[i])
		n += copy(buffer[n:], separator)
	}
	text := buffer[:n]
	for i, c := range text {
		if c >= utf8.RuneSelf {
			t.add(bytes.ToLower(text))
			return
		}
		text[i] = byte(unicode.ToLower(rune(c)))
	}
	t.add(text)
}

func (t *Text) add(text []byte) {
	const byteBits, trigramBits = 256, uint32(len(t))*64 - 256
	var trigram uint32
	for i, c := range text {
		t[c/64] |= 1 << (c % 64)
		if trigram = trigram<<8&0xffffff | uint32(c); i >= 2 {
			bit := byteBits + (trigram*0x9e3779b1>>16)%trigramBits
			t[bit/64] |= 1 << (bit % 64)
		}
	}
}

func (t *Text) includes(other *Text) bool {
	for i, bits := range other {
		if bits&^t[i] != 0 {
			return false
		}
	}
	return true
}

// Select returns the tasks of a block whose name, command or ID may have each of the filter's words.
func (t *Text) Select(f *Filter, block task.Seq) Bits {
	selected := Bits{}.Not()
	for i := range f.words {
		if w := &f.words[i]; !t.includes(&w.text) {
			var named Bits
			if w.isID && task.HistoryOf(w.task) == block {
				named.Add(w.task)
			}
			selected = selected.And(named)
		}
	}
	return selected
}

// A word is a substring of a name or a command, or else a task's ID.
type word struct {
	text Text
	task task.Seq
	isID bool
}

func newWord(text string) (w word) {
	start, _, _ := strings.Cut(text, "…")
	w.text.add([]byte(start))
	if id, err := task.ParseID(text); err == nil {
		w.task, w.isID = id.Seq()
	}
	return w
}
