// Package access issues and reads access files. An access file holds everything that a machine
// needs to join a cluster: its role, the server addresses, and the credentials for mutual
// authentication.
//
//	authority, err := access.New("zk1:2181,zk2:2181,zk3:2181", access.X509)
//	text, err := authority.Issue(access.Request{Role: task.RoleWorker, Name: "w1"})
//	err = authority.Save("authority")      // the CA key stays on this machine
//	…                                      // copy text to the file PATH on w1
//	file, err := access.Read(PATH)
//	conn, err := file.Dial(ctx, "tcp", "zk1:2181")
//
// # File format
//
// An access file consists of "key: value" lines followed by PEM blocks. Programs that read PEM,
// including Java, Python and openssl, can use the same file as certificate, private key and CA
// bundle.
//
//	mw access 1
//	role: worker
//	name: w1
//	servers: zk1:2181,zk2:2181,zk3:2181
//	identity: x509
//	members: 1=zk1:2181,2=zk2:2181,3=zk3:2181    only for servers; see [Member]
//	identities: {"server":["x509:CN=mw-server"],…}
//	-----BEGIN PRIVATE KEY-----    PKCS#8
//	-----BEGIN CERTIFICATE-----    the machine's certificate, then the CA's
//
// During a key rotation, the file also contains a cross-signed certificate before the CA's
// certificate, and the old CA's certificate after it.
//
// With "identity: digest", the file has a line "user: worker:PASSWORD" instead of PEM blocks.
// Unknown keys are ignored, as are a byte-order mark, CRLF line endings, trailing white space and a
// missing final newline.
//
// # Certificates
//
// The subject is exactly CN=mw-ROLE, so that ACLs stay valid when keys are rotated. The machine's
// names and addresses are subject alternative names. Every certificate is valid for client
// authentication, but only server certificates are valid for server authentication. A client
// therefore trusts any server certificate from its own authority, without checking the host name.
//
// # Key rotation
//
// [Authority.Rotate] creates a new CA key. Files issued afterward trust both CAs, and carry a
// cross-signed certificate through which older files trust them, so old and new files interoperate.
// Files issued after [Authority.Finish] trust only the new CA.
//
// This package starts no goroutines.
package access
