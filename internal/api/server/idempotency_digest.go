package server

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/receipts"
)

// digestRequest identifies a request for its receipt. The body must be valid JSON, or empty.
func digestRequest(uri string, body []byte) receipts.Request {
	var exact [sha256.Size]byte
	if len(body) > 0 {
		exact = sha256.Sum256(body)
	}
	untraced := sha256.New()
	var batch []json.RawMessage
	if json.Unmarshal(body, &batch) != nil {
		batch = []json.RawMessage{body}
	}
	for _, request := range batch {
		writeUntraced(untraced, request)
	}
	withURI := func(sum []byte) string { return fmt.Sprintf("%.16x", sha256.Sum256(append(sum, uri...))) }
	return receipts.Request{Digest: withURI(exact[:]), Untraced: withURI(untraced.Sum(nil))}
}

// writeUntraced writes the fields of a task or a workflow in a fixed order, without the trace labels. It also omits
// the lineage, because a resumed function repeats its submits under a new task ID.
func writeUntraced(w io.Writer, request json.RawMessage) {
	fields := objectOf(request)
	if fields == nil {
		_, _ = w.Write(request)
	}
	delete(fields, "parent")
	delete(fields, "depth")
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		var members map[string]json.RawMessage
		if name == "label" || name == "tasks" {
			members = objectOf(fields[name])
		}
		if members == nil {
			fmt.Fprintf(w, "%q:", name)
			_, _ = w.Write(fields[name])
		}
		for _, member := range slices.Sorted(maps.Keys(members)) {
			if name == "label" && records.IsTraceLabel(member) {
				continue
			}
			fmt.Fprintf(w, "%q.%q:", name, member)
			writeUntraced(w, members[member])
		}
	}
	fmt.Fprint(w, ";")
}

// objectOf returns the members of a JSON object, or nil for any other value.
func objectOf(value json.RawMessage) (members map[string]json.RawMessage) {
	_ = json.Unmarshal(value, &members)
	return members
}
