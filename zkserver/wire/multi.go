package wire

// A MultiHeader precedes each operation of a multi. A final header with Done set terminates the
// multi.
type MultiHeader struct {
	Op   Op   // -1 in the terminating header, and before an error result in a response
	Done bool // true in the terminating header
	Err  Code // -1 in a request, and in the terminating header
}

func (r *MultiHeader) Decode(d *Decoder) {
	r.Op = Op(d.Int32())
	r.Done = d.Bool()
	r.Err = Code(d.Int32())
}

func (r *MultiHeader) Append(b []byte) []byte {
	b = AppendInt32(b, int32(r.Op))
	b = AppendBool(b, r.Done)
	return AppendInt32(b, int32(r.Err))
}

// multiEnd is the header that follows the last operation of a multi.
var multiEnd = MultiHeader{Op: OpError, Done: true, Err: -1}

// A MultiRequest is the body of a "multi" or "multiRead" request. It may be empty. Decode rejects
// only the ops that neither request allows. Use [MultiRequest.Fits] to check the ops against one of
// the two.
type MultiRequest struct{ Ops []MultiOp }

// A MultiOp is one request of a multi.
type MultiOp struct {
	Op      Op
	Request Record // the type that [NewRequest] returns for Op: *CreateRequest, *DeleteRequest, …
}

func (r *MultiRequest) Decode(d *Decoder) {
	r.Ops = nil
	for kind, ok := d.MultiOp(); ok; kind, ok = d.MultiOp() {
		op := MultiOp{Op: kind, Request: NewRequest(kind)}
		op.Request.Decode(d)
		r.Ops = append(r.Ops, op)
	}
}

// MultiOp reads the header of the next op in a [MultiRequest], for callers that process ops one at
// a time. The op's request body follows. ok is false at the end of the multi and after an error.
func (d *Decoder) MultiOp() (op Op, ok bool) {
	var h MultiHeader
	h.Decode(d)
	if h.Done || d.Err() != nil {
		return 0, false
	}
	if multiOf(h.Op) == 0 {
		d.fail(ErrMultiOp)
		return 0, false
	}
	return h.Op, true
}

func (r *MultiRequest) Append(b []byte) []byte {
	for _, op := range r.Ops {
		h := MultiHeader{Op: op.Op, Err: -1}
		b = h.Append(b)
		b = op.Request.Append(b)
	}
	return multiEnd.Append(b)
}

// Fits reports whether a request with the given opcode may contain all of r's operations. [OpMulti]
// allows writes and checks, and [OpMultiRead] allows reads. Apache ZooKeeper rejects other
// combinations with [MarshallingError].
func (r *MultiRequest) Fits(op Op) bool {
	for _, o := range r.Ops {
		if multiOf(o.Op) != op {
			return false
		}
	}
	return true
}

// multiOf returns OpMulti or OpMultiRead, whichever may contain op. It returns 0 if neither may
// contain op.
func multiOf(op Op) Op {
	switch op {
	case OpCreate, OpCreate2, OpCreateContainer, OpCreateTTL, OpDelete, OpSetData, OpCheck:
		return OpMulti
	case OpGetData, OpGetChildren:
		return OpMultiRead
	}
	return 0
}

// A MultiResponse is the reply to multi and multiRead, with one result per op.
//
// If an op of a multi fails, the code in the reply header is still OK, but every result is an error
// result. Ops before the failure have the code [OK], the failed op has its own code, and later ops
// have [RuntimeInconsistency]. A multiRead continues after an error.
type MultiResponse struct{ Results []MultiResult }

// A MultiResult is the outcome of one op of a multi.
type MultiResult struct {
	// Op determines the type of Reply. It is OpCreate, OpCreate2 (for a create2, and for container
	// and TTL znodes), OpDelete, OpSetData, OpCheck, OpGetData, OpGetChildren or OpError.
	Op Op

	// Reply has the type that [NewReply] returns for Op, which is *ErrorResponse for OpError. Nil
	// is equivalent to *Empty.
	Reply Record
}

// Failed returns an error result with the given code, for an op of a failed multi.
func Failed(code Code) MultiResult {
	return MultiResult{Op: OpError, Reply: &ErrorResponse{Err: code}}
}

// Err returns the code of an [OpError] result, and OK for any other.
func (r MultiResult) Err() Code {
	if e, ok := r.Reply.(*ErrorResponse); ok {
		return e.Err
	}
	return OK
}

func (r *MultiResponse) Decode(d *Decoder) {
	r.Results = nil
	for d.Err() == nil {
		var h MultiHeader
		h.Decode(d)
		if h.Done || d.Err() != nil {
			return
		}
		if h.Op != OpError && multiOf(h.Op) == 0 {
			d.fail(ErrMultiOp)
			return
		}
		res := MultiResult{Op: h.Op, Reply: NewReply(h.Op)}
		res.Reply.Decode(d)
		r.Results = append(r.Results, res)
	}
}

func (r *MultiResponse) Append(b []byte) []byte {
	for _, res := range r.Results {
		b = res.Append(b)
	}
	return AppendMultiEnd(b)
}

// Append encodes a single result, for callers that build a response incrementally. Call
// [AppendMultiEnd] after the last result.
func (r MultiResult) Append(b []byte) []byte {
	h := MultiHeader{Op: r.Op, Err: r.Err()}
	b = h.Append(b)
	if r.Reply != nil {
		b = r.Reply.Append(b)
	}
	return b
}

// AppendMultiEnd appends the header that terminates a multi.
func AppendMultiEnd(b []byte) []byte { return multiEnd.Append(b) }
