package connect

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io/fs"
	"net"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops/doctor"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/zkserver/certs"
	"github.com/urfave/cli/v2"
)

// A Dialer opens a connection to a server.
type Dialer func(ctx context.Context, network, addr string) (net.Conn, error)

// TLSDialer returns a TLS dialer configured by the flags. The dialer is nil if TLS is not
// configured or is disabled with --tls=false. The explicit result reports whether any TLS flag was
// set.
func TLSDialer(c *cli.Context) (dial Dialer, explicit bool, err error) {
	asked, err := tlsFlag(c)
	f := PEMFiles{CA: cmdline.Global(c, "tls-ca"), Cert: cmdline.Global(c, "tls-cert"), key: cmdline.Global(c, "tls-key")}
	switch {
	case err != nil:
		return nil, false, err
	case asked == nil && f == PEMFiles{}:
		return nil, false, nil
	case asked != nil && !*asked:
		return nil, true, nil
	case f.Cert == "" && f.key != "":
		return nil, true, cmdline.Usagef(c, "--tls-key requires --tls-cert")
	}
	if _, err := f.config(); err != nil { // report unreadable files immediately, not at each connection
		if errors.Is(err, fs.ErrPermission) {
			return nil, true, err
		}
		return nil, true, &cmdline.Failure{Err: err, Code: cmdline.ExitUsage, Hint: "--tls-ca, --tls-cert and --tls-key take PEM files; without --tls-key, the certificate's file must contain the key"}
	}
	return f.Dial, true, nil
}

// tlsFlag returns the value of --tls or MW_TLS, or nil if neither is set.
func tlsFlag(c *cli.Context) (*bool, error) {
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

// PEMFiles names a client's TLS files. If CA is empty, the system's CAs are used. If Cert is empty,
// the client presents no certificate.
type PEMFiles struct{ CA, Cert, key string }

// config loads the files into a TLS configuration.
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
	pair, err := certs.ReadKeyPair(f.Cert, cmp.Or(f.key, f.Cert))
	cfg.Certificates = []tls.Certificate{pair}
	return cfg, err
}

// Dial connects and verifies the server's certificate against the host in addr. It reloads the
// files on every call, so that renewed certificates take effect without a restart.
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

// ExplainMissingTLS takes the error of a failed plaintext connection. If one of the servers accepts
// only TLS, it adds a hint about that to the error.
func ExplainMissingTLS(c *cli.Context, err error) error {
	if !errors.Is(err, coordinator.ErrNoServer) && cmdline.ExitCode(err) != cmdline.ExitNoServer {
		return err
	}
	_, file, _ := AccessFile(c)
	cfg := coordinator.Config{}
	if configureDial(c, &cfg, "", file) != nil || cfg.Dial != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context, time.Second) // one deadline for all servers
	defer cancel()
	servers, _, parseErr := coordinator.ParseServers(serversOf(c, file))
	if parseErr != nil || !slices.ContainsFunc(servers, func(addr string) bool { return doctor.SpeaksTLS(ctx, addr) }) {
		return err
	}
	err = missingTLSError{err}
	if access.Hidden() != "" {
		return cmdline.WithHint(err, "%s", cmdline.RejectedHint())
	}
	return cmdline.WithHint(err, `the servers accept only TLS connections; get an access file for this machine from "mw access issue" on the machine that has the certificate authority`)
}

// A missingTLSError marks the error of a plaintext connection to a server that accepts only TLS.
type missingTLSError struct{ error }

func (e missingTLSError) Unwrap() error { return e.error }
