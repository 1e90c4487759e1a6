package zkserver

// inlineLimits say how much work a thread does itself before it wakes another.
type inlineLimits struct {
	conns      int  // the apply thread sends to so many connections itself
	batchBytes int  // see [ensemble.Config].InlineBytes
	lone       bool // a lone write is served by one thread: see lone_writes.go
	crowds     bool // answers to a crowd begin early and are not interrupted: see crowd.go
}

// usualInline: to wake a goroutine for each of a few connections costs more than to send, but a following batch must
// not wait for long.
var usualInline = inlineLimits{conns: 16}

// inlineLimitsFor gives the limits of a server that runs so many threads at once. To wake another thread pays only if
// a processor is free for it. Of two, none is: one reads the requests.
func inlineLimitsFor(threads int, standalone bool) inlineLimits {
	if standalone && threads <= 2 {
		// All replies; events for more connections go to writeLoop.
		return inlineLimits{conns: applyRun, batchBytes: 16 << 10, lone: true, crowds: true}
	}
	return usualInline
}
