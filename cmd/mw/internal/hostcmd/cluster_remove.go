package hostcmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/submit"
	"github.com/urfave/cli/v2"
)

func removeHost(c *cli.Context) error {
	if c.NArg() != 1 {
		return cmdline.Usagef(c, "cluster remove takes the name of one host")
	}
	name := c.Args().First()
	return withRegistry(c, func(r *enroll.Registry) error {
		hosts, err := r.Hosts(c.Context)
		if err != nil {
			return err
		}
		var losses []string
		role := enroll.Server // An interrupted call may have unlisted a server.
		if i := slices.IndexFunc(hosts, func(h enroll.HostStatus) bool { return h.Name == name }); i >= 0 {
			if losses, err = removalLosses(c, r, hosts[i].Host, hosts); err != nil {
				return err
			}
			role = hosts[i].Role
		}
		tokens, err := remainingTokens(c, r, role) // before the removal, which can end this connection
		if err != nil {
			return err
		}
		if err := confirmLosses(c, losses); err != nil {
			return err
		}
		if err := r.Remove(c.Context, name); err != nil {
			return err
		}
		console.Notef(`removed %s; if its credentials may have been stolen, run "mw cluster rotate"`, name)
		for _, note := range tokens {
			console.Notef("%s", note)
		}
		return nil
	})
}

// remainingTokens describes the tokens that a host with the given role may have, and that its removal does not revoke.
func remainingTokens(c *cli.Context, r *enroll.Registry, role enroll.Role) (notes []string, err error) {
	joinTokens, err := r.Tokens(c.Context)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, t := range joinTokens {
		if !t.Expired(time.Now()) && (role == enroll.Server || t.Role == enroll.Worker) {
			names = append(names, fmt.Sprintf("%s (%s)", t.ID, t.Role))
		}
	}
	if len(names) > 0 {
		notes = append(notes, fmt.Sprintf(`these join tokens stay valid: %s; see "mw cluster token revoke"`, strings.Join(names, ", ")))
	}
	if role != enroll.Server {
		return notes, nil
	}
	apiTokens, err := auth.Store{Sessions: r.Sessions()}.Tokens(c.Context)
	if slices.ContainsFunc(apiTokens, func(t auth.Token) bool { return t.Name == inventory.AdminOwner }) {
		notes = append(notes, `the API token admin, which is root's login on the host that ran "mw cluster init", stays valid; see "mw token revoke"`)
	}
	return notes, err
}

// removalLosses describes what the cluster loses together with one of its hosts.
func removalLosses(c *cli.Context, r *enroll.Registry, removed enroll.Host, hosts []enroll.HostStatus) (losses []string, err error) {
	name := removed.Name
	assigned, err := r.Assigned(c.Context, name)
	if err != nil {
		return nil, err
	}
	if assigned > 0 {
		losses = append(losses, fmt.Sprintf(`tasks on %s: %d; any that outlast the worker's drain timeout start over, unless you first run "mw drain %[1]s" and wait`, name, assigned))
	}
	others := slices.DeleteFunc(slices.Clone(hosts), func(h enroll.HostStatus) bool { return h.Name == name || h.Role != enroll.Server })
	if removed.Role != enroll.Server || len(others) == 0 {
		return losses, nil
	}
	if len(others) <= 2 {
		losses = append(losses, "with fewer than three servers, the cluster stops if any server fails")
	}
	store, err := storeHealth(c)
	if store.URL != "" && !strings.HasPrefix(store.URL, "s3://") && !slices.ContainsFunc(others, servesStore(store)) {
		losses = append(losses, fmt.Sprintf(`no other running server has the blob store %s, so stored inputs and files will be unavailable; `+
			`to keep them, copy the store and run "mw store set" first`, store.URL))
	}
	return losses, err
}

func servesStore(store blobstore.StoreHealth) func(enroll.HostStatus) bool {
	return func(h enroll.HostStatus) bool {
		return slices.ContainsFunc(store.Masters, func(m blobstore.StoreAccess) bool {
			return m.State == blobstore.StateOK && (m.Host == h.Name || m.Host == h.Address)
		})
	}
}

func storeHealth(c *cli.Context) (blobstore.StoreHealth, error) {
	cfg, _, err := connect.QuietConfig(c)
	if err != nil {
		return blobstore.StoreHealth{}, err
	}
	client, err := ops.Open(submit.Config{Coordinator: cfg})
	if err != nil {
		return blobstore.StoreHealth{}, err
	}
	defer client.Close()
	return client.StoreHealth(c.Context)
}
