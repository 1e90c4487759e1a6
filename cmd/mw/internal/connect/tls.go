package connect

import (
	"context"
	"crypto/tls"
	"errors"
	"io/fs"
	"net"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/mwqueue/mw/access"
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/doctor"
	"github.com/mwqueue/mw/zkserver/certs"
	"github.com/urfave/cli/v2"
)

// A Dialer opens connections.
type Dialer func(ctx context.Context, network, addr string) (net.Conn, error)

// TLSDialer opens connections as the flags say, over TLS. It is nil when they say nothing of
// TLS, or that there is to be none; said tells these apart.
func TLSDialer(c *cli.Context) (dial Dialer, said bool, err error) {
	asked, err := tlsAsked(c)
	f := PEMFiles{CA: cmdline.Global(c, "tls-ca"), Cert: cmdline.Global(c, "tls-cert"), key: cmdline.Global(c, "tls-key")}
	switch {
	case err != nil:
		return nil, false, err
	case asked == nil && f == PEMFiles{}:
		return nil, false, nil
	case asked != nil && !*asked:
		return nil, true, nil
	case f.Cert == "" && f.key != "":
		return nil, true, cmdline.Usagef(c, "--tls-key goes with --tls-cert")
	}
	if _, err := f.config(); err != nil { // now, rather than at each connection
		if errors.Is(err, fs.ErrPermission) {
			return nil, true, err
		}
		return nil, true, &cmdline.Failure{Err: err, Code: cmdline.ExitUsage, Hint: "--tls-ca, --tls-cert and --tls-key name PEM files; without --tls-key the key is in that of --tls-cert"}
	}
	return f.Dial, true, nil
}

// tlsAsked is what --tls says, or nil.
func tlsAsked(c *cli.Context) (*bool, error) {
	if at := cmdline.GlobalContext(c, "tls"); at != nil {
		return new(at.Bool("tls")), nil
	}
	text := os.Getenv("MW_TLS")
	if text == "" {
		return nil, nil
	}
	on, err := strconv.ParseBool(text)
	if err != nil {
		return nil, cmdline.Usagef(c, "MW_TLS is %q, must be true or false", text)
	}
	return &on, nil
}

// PEMFiles are what a client reads to speak TLS. Without a CA it is this machine's
// CAs that count, without a certificate it shows none.
type PEMFiles struct{ CA, Cert, key string }

// config reads the files.
func (f PEMFiles) config() (*tls.Config, error) {
	cfg := new(tls.Config)
	var err error
	if f.CA != "" {
		if cfg.RootCAs, err = certs.ReadCAs(f.CA); err != nil {
			return nil, err
		}
	}
	if f.Cert == "" {
		return cfg, nil
	}
	key := f.key
	if key == "" {
		key = f.Cert
	}
	pair, err := certs.ReadKeyPair(f.Cert, key)
	cfg.Certificates = []tls.Certificate{pair}
	return cfg, err
}

// Dial connects, and checks that the certificate is that of the host in addr. The
// files are read each time: certificates are renewed while programs run.
func (f PEMFiles) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	cfg, err := f.config()
	if err != nil {
		return nil, err
	}
	if cfg.ServerName, _, err = net.SplitHostPort(addr); err != nil {
		return nil, err
	}
	return access.Connect(ctx, network, addr, cfg)
}

// ExplainMissingTLS adds to the error of a connection without TLS, if that is so, that a server speaks nothing else.
func ExplainMissingTLS(c *cli.Context, err error) error {
	if !errors.Is(err, coordinator.ErrNoServer) && cmdline.ExitCode(err) != cmdline.ExitNoServer {
		return err
	}
	_, file, _ := AccessFile(c)
	cfg := coordinator.Config{}
	if configureDial(c, &cfg, "", file) != nil || cfg.Dial != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context, time.Second) // for all of them
	defer cancel()
	servers, _, parseErr := coordinator.ParseServers(serversOf(c, file))
	if parseErr != nil || !slices.ContainsFunc(servers, func(addr string) bool { return doctor.SpeaksTLS(ctx, addr) }) {
		return err
	}
	if access.Hidden() != "" {
		return cmdline.WithHint(err, "%s", cmdline.RejectedHint())
	}
	return cmdline.WithHint(err, `the servers take encrypted connections alone: "mw access issue", where their authority is, makes the access file that this machine needs`)
}
