package shellsyntax

import (
	"errors"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// isQuotedWord reports whether a here-document's delimiter has quotes, which turn off expansion.
func isQuotedWord(w *syntax.Word) bool { return w.Lit() == "" || strings.Contains(w.Lit(), `\`) }

// unquoteDocument turns a here-document with a quoted delimiter into an equivalent one that expands
// variables. The places are those in the document.
func (t *Template) unquoteDocument(r *syntax.Redirect, places []*Place, inBackquotes bool) error {
	if inBackquotes {
		return errors.New("a placeholder cannot be in a quoted here-document inside `…`: write $(…) instead")
	}
	// The document's range includes its closing line.
	lineStart := func(offset int) int { return strings.LastIndexByte(t.line[:offset], '\n') + 1 }
	end := min(int(r.Hdoc.End().Offset()), len(t.line))
	first, closing := lineStart(int(r.Hdoc.Pos().Offset())), lineStart(end)
	wordStart, wordEnd := int(r.Word.Pos().Offset()), int(r.Word.End().Offset())
	if first < wordEnd || first > places[0].start || closing < places[len(places)-1].end {
		return errDelimiter
	}
	delimiter := t.prefix + "END"
	t.documents = append(t.documents, edit{wordStart, wordEnd, delimiter}, edit{closing, end, delimiter})
	for i := first; i < closing; i++ {
		if len(places) > 0 && i == places[0].start {
			i, places = places[0].end-1, places[1:]
		} else if c := t.line[i : i+1]; strings.Contains("\\$`", c) {
			t.documents = append(t.documents, edit{i, i + 1, `\` + c})
		}
	}
	return nil
}

var errDelimiter = errors.New("a here-document with a placeholder needs a simple delimiter: write <<EOF or <<'EOF'")

// isMisparsed reports whether the node is a here-document whose delimiter is partly quoted, as in
// <<'E'OF. The parser treats such a document as unquoted, unlike the shells.
func isMisparsed(node syntax.Node) bool {
	r, ok := node.(*syntax.Redirect)
	return ok && r.Hdoc != nil && len(r.Hdoc.Parts) > 1 && isQuotedWord(r.Word)
}
