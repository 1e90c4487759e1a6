package board

import (
	"slices"
	"testing"

	"github.com/mwqueue/mw/task/array"
)

// A control request can be task 0: on a new cluster, and each time the counter wraps. The board must
// not confuse that request with the absence of a request.
func TestControlRequestWithNumberZero(t *testing.T) {
	for _, directed := range []bool{false, true} {
		s := newArraySim(t, 1)
		s.settle()
		request, elements := Unit{Task: 0}, Unit{1, 0, 1}
		s.b.units.setState(s.b.add(request), directive)
		a := s.b.arrays.markDirty(elements)
		e := endRequest{unit: elements, letter: array.Cancelled, directive: request, directed: directed}

		if s.b.directives.retryEndRequest(e); (len(s.b.directives.pending) == 1) != directed {
			t.Errorf("directed=%v: requeued requests = %v", directed, s.b.directives.pending)
		}
		s.b.arrays.cancelElements(endRequest{unit: Unit{1, 1, 2}})
		if s.b.arrays.cancelElements(e); slices.ContainsFunc(a.endRequests, func(f endRequest) bool { return f.directed }) != directed {
			t.Errorf("directed=%v: end requests = %v", directed, a.endRequests)
		}
	}
}
