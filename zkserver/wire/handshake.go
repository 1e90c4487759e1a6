package wire

// A ConnectRequest is the first frame a client sends. It has no header.
type ConnectRequest struct {
	ProtocolVersion int32 // 0
	LastZxidSeen    int64 // highest zxid that the client has seen
	TimeoutMillis   int32 // requested session timeout
	SessionID       int64 // 0 asks for a new session
	Password        []byte

	// HasReadOnly reports whether the request ends with the read-only byte. Clients older than 3.4,
	// and some newer clients, omit it.
	HasReadOnly bool
	ReadOnly    bool // the client accepts a server that is partitioned from the quorum
}

func (r *ConnectRequest) Decode(d *Decoder) {
	r.ProtocolVersion = d.Int32()
	r.LastZxidSeen = d.Int64()
	r.TimeoutMillis = d.Int32()
	r.SessionID = d.Int64()
	r.Password = d.Bytes()
	r.HasReadOnly, r.ReadOnly = decodeReadOnly(d)
}

func (r *ConnectRequest) Append(b []byte) []byte {
	b = AppendInt32(b, r.ProtocolVersion)
	b = AppendInt64(b, r.LastZxidSeen)
	b = AppendInt32(b, r.TimeoutMillis)
	b = AppendInt64(b, r.SessionID)
	b = AppendBytes(b, r.Password)
	return appendReadOnly(b, r.HasReadOnly, r.ReadOnly)
}

// A ConnectResponse is the reply to a [ConnectRequest]. It has no header. To reject a session, the
// server sends zero in every field and a password of 16 zero bytes, and then closes the connection.
type ConnectResponse struct {
	ProtocolVersion int32 // 0
	TimeoutMillis   int32 // the negotiated session timeout
	SessionID       int64
	Password        []byte // 16 bytes; required to resume the session

	// HasReadOnly reports whether the response ends with the read-only byte. It must match the
	// request, because older clients treat the extra byte as an error.
	HasReadOnly bool
	ReadOnly    bool // the server is partitioned from the quorum
}

func (r *ConnectResponse) Decode(d *Decoder) {
	r.ProtocolVersion = d.Int32()
	r.TimeoutMillis = d.Int32()
	r.SessionID = d.Int64()
	r.Password = d.Bytes()
	r.HasReadOnly, r.ReadOnly = decodeReadOnly(d)
}

func (r *ConnectResponse) Append(b []byte) []byte {
	b = AppendInt32(b, r.ProtocolVersion)
	b = AppendInt32(b, r.TimeoutMillis)
	b = AppendInt64(b, r.SessionID)
	b = AppendBytes(b, r.Password)
	return appendReadOnly(b, r.HasReadOnly, r.ReadOnly)
}

// decodeReadOnly reads the read-only byte if there is one.
func decodeReadOnly(d *Decoder) (has, readOnly bool) {
	if d.Len() == 0 {
		return false, false
	}
	return true, d.Bool()
}

func appendReadOnly(b []byte, has, readOnly bool) []byte {
	if !has {
		return b
	}
	return AppendBool(b, readOnly)
}
