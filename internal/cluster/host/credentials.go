package host

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
)

// Grant returns the host's latest grant. Its revision is empty until the first host has stored the
// cluster in the registry.
func (h *Host) Grant() (g enroll.Grant, err error) {
	err = h.readJSON(grantFile, &g)
	return g, err
}

// Accept writes the credentials that derive from a grant, and then stores the grant. Running processes
// use the credentials for their next connection.
func (h *Host) Accept(g enroll.Grant) (err error) {
	own := []byte(g.Access)
	if h.Role == enroll.Server {
		if own, err = h.issueFiles(g); err != nil {
			return err
		}
	}
	file, err := access.Parse("the cluster's reply", own)
	if err != nil {
		return err
	}
	if err := WriteFile(h.Path(CAFile), file.CACertificates(), 0o644); err != nil {
		return err
	}
	if l := (login{}); h.readJSON(LoginFile, &l) == nil {
		if err := h.saveLogin(g, l.Token); err != nil {
			return err
		}
	}
	if err := WriteFile(h.Path(AccessFile), own, 0o600); err != nil {
		return err
	}
	return h.writeJSON(grantFile, g)
}

// issueFiles writes the files that only a server has, and returns the server's own access file.
func (h *Host) issueFiles(g enroll.Grant) ([]byte, error) {
	self, ok := g.Member(h.Name)
	if !ok {
		return nil, errors.New("the cluster does not list " + h.Name + " as a server")
	}
	aliases := append([]string{self.Address}, h.Aliases...)
	for name, role := range map[string]task.Role{masterAccessFile: task.RoleMaster, workerAccessFile: task.RoleWorker} {
		text, err := g.Issue(role, h.Name, aliases)
		if err == nil {
			err = WriteFile(h.Path(name), text, 0o600)
		}
		if err != nil {
			return nil, err
		}
	}
	authority, err := g.OpenAuthority()
	if err == nil {
		err = authority.Save(h.Path(authorityFile))
	}
	if err != nil {
		return nil, err
	}
	return g.Issue(task.RoleServer, h.Name, aliases)
}

// A login is the content of the file that "mw login" writes.
type login struct {
	URL   string `json:"url"`
	Token string `json:"token"`
	CA    string `json:"ca"`
}

func (h *Host) saveLogin(g enroll.Grant, token string) error {
	ca, err := os.ReadFile(h.Path(CAFile))
	if err != nil {
		return err
	}
	return h.writeJSON(LoginFile, login{APIURL(g), token, string(ca)})
}

// EnsureLogin gives a server the token of [enroll.Registry.Login], and reports whether it has written [LoginFile].
func (h *Host) EnsureLogin(ctx context.Context, log zerolog.Logger) (isNew bool, err error) {
	cfg, err := h.Coordinator()
	if err != nil {
		return false, err
	}
	registry := enroll.Open(cfg, log)
	defer registry.Close()
	var current login
	_ = h.readJSON(LoginFile, &current) // A missing or damaged file is replaced.
	var token string
	err = retry(ctx, log, "cannot create this server's login yet", func() (err error) {
		token, err = registry.Login(ctx, h.Name, current.Token)
		return err
	})
	if err != nil || token == current.Token {
		return false, err
	}
	g, err := h.Grant()
	if err != nil {
		return false, err
	}
	return true, h.saveLogin(g, token)
}

// APIURL returns the URLs of all masters, separated by commas.
func APIURL(g enroll.Grant) string {
	scheme := "https://"
	if enroll.IsLoopback(g.Members[0].Address) {
		scheme = "http://"
	}
	return scheme + strings.Join(g.Addresses(enroll.APIPort), ","+scheme)
}

// Refresh replaces the credentials if the cluster has changed, or if a third of their lifetime has
// passed. It reports whether it has replaced them. It asks the preferred servers before the known servers.
func (h *Host) Refresh(ctx context.Context, preferred ...string) (renewed bool, err error) {
	g, err := h.Grant()
	if err != nil {
		return false, err
	}
	file, err := access.Read(h.Path(AccessFile))
	if err != nil { // Restore a lost or damaged file.
		err = h.Accept(g)
		return err == nil, err
	}
	q := h.renewal(g)
	if time.Until(file.Expires) < g.Lifetime/3*2 {
		if h.Role == enroll.Worker {
			q.Revision = ""
		} else if err := h.Accept(g); err != nil {
			return false, err
		} else {
			renewed = true
		}
	}
	next, err := enroll.Renew(ctx, file, slices.Concat(preferred, h.renewalOrder(g)), q)
	if err != nil || next.Revision == "" {
		return renewed, err
	}
	err = h.Accept(next)
	return err == nil, err
}

// IsRevoked reports whether a server answers a renewal with [enroll.ErrRevoked]. It changes no file, so it may run
// beside the agent.
func (h *Host) IsRevoked(ctx context.Context) bool {
	g, err := h.Grant()
	if err != nil {
		return false
	}
	file, err := access.Read(h.Path(AccessFile))
	if err == nil {
		_, err = enroll.Renew(ctx, file, h.renewalOrder(g), h.renewal(g))
	}
	return errors.Is(err, enroll.ErrRevoked)
}

func (h *Host) renewal(g enroll.Grant) enroll.Renewal {
	return enroll.Renewal{Name: h.Name, Secret: h.Secret, Revision: g.Revision, RunsWorker: !h.NoWorker, Temporary: h.Temporary}
}

// renewalOrder returns the servers in random order, except that a server asks itself first.
func (h *Host) renewalOrder(g enroll.Grant) []string {
	servers := g.Addresses(enroll.JoinPort)
	rand.Shuffle(len(servers), func(i, j int) { servers[i], servers[j] = servers[j], servers[i] })
	if self, ok := g.Member(h.Name); ok {
		i := slices.Index(servers, net.JoinHostPort(self.Address, enroll.JoinPort))
		servers[0], servers[i] = servers[i], servers[0]
	}
	return servers
}

// Coordinator returns the settings for a session with the host's role.
func (h *Host) Coordinator() (coordinator.Config, error) {
	file, err := access.Read(h.Path(AccessFile))
	if err != nil {
		return coordinator.Config{}, err
	}
	current := file.Follow()
	servers := func() []string { return strings.Split(current.File().Servers, ",") }
	return coordinator.Config{
		Servers: servers(), CurrentServers: servers, Dial: current.Dial, Role: file.Role, Identities: file.Identities,
		SessionTimeout: coordinator.LongTimeout,
	}, nil
}
