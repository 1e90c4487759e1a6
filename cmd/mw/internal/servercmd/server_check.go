package servercmd

import (
	"cmp"
	"fmt"

	"github.com/mwqueue/mw/zkserver/certs"
	"github.com/urfave/cli/v2"
)

// checkServer implements "mw server --check". It writes no file and opens no port, so it can run beside a server.
func checkServer(c *cli.Context) error {
	s, cfg, err := loadSettings(c)
	if err != nil {
		return err
	}
	err = s.checkRestart(c, &cfg)
	if s.report(c); err != nil {
		return err
	}
	peers := cfg.Ensemble.TLS
	if err := cmp.Or(checkTLSFiles(cfg.TLS.Cert, cfg.TLS.Key, cfg.TLS.CA), checkTLSFiles(peers.Cert, peers.Key, peers.CA)); err != nil {
		return configError(err)
	}
	_, err = fmt.Fprintln(c.App.Writer, "the server accepts this configuration")
	return err
}

func checkTLSFiles(cert, key, ca string) error {
	if cert == "" {
		return nil
	}
	_, err := certs.ReadKeyPair(cert, key)
	if err == nil && ca != "" {
		_, err = certs.ReadCAs(ca)
	}
	return err
}
