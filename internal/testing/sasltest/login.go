// Package sasltest is a minimal SASL DIGEST-MD5 client for tests of ZooKeeper servers.
package sasltest

import (
	"crypto/md5"
	"fmt"
	"strings"

	"github.com/mwqueue/mw/zkserver/wire"
)

// Login authenticates a connection, and returns the code of the last reply. The do function sends
// one request on that connection.
func Login(do func(op wire.Op, request, reply wire.Record) wire.Code, user, password string) wire.Code {
	var reply wire.SASLResponse
	if code := do(wire.OpSASL, &wire.SASLRequest{Token: []byte{}}, &reply); code != wire.OK {
		return code
	}
	return do(wire.OpSASL, &wire.SASLRequest{Token: Response(reply.Token, user, password)}, &reply)
}

// Response answers a challenge. The user and the password must be ASCII.
func Response(challenge []byte, user, password string) []byte {
	const realm, uri = "zk-sasl-md5", "zookeeper/zk-sasl-md5"
	_, nonce, _ := strings.Cut(string(challenge), `nonce="`)
	nonce, _, _ = strings.Cut(nonce, `"`)
	a1 := hash("%s:%s:c", hash("%s:%s:%s", user, realm, password), nonce)
	response := hash("%x:%s:00000001:c:auth:%x", a1, nonce, hash("AUTHENTICATE:%s", uri))
	return fmt.Appendf(nil, `username=%q,realm=%q,nonce=%q,cnonce="c",digest-uri=%q,response=%x`, user, realm, nonce, uri, response)
}

func hash(format string, args ...any) []byte {
	sum := md5.Sum(fmt.Appendf(nil, format, args...))
	return sum[:]
}
