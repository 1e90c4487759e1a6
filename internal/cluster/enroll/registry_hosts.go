package enroll

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/task"
)

// A Host is a machine that has joined the cluster.
type Host struct {
	Name    string    `json:"name"`
	Role    Role      `json:"role"`
	Address string    `json:"address"`
	Joined  time.Time `json:"joined"`

	Temporary bool `json:"temporary,omitempty"` // the host is a worker that is listed only while it exists
}

// A HostStatus is a host, and whether it is running.
type HostStatus struct {
	Host
	Up bool `json:"up"`
}

type hostRecord struct {
	Host
	SHA256 string `json:"sha256"`       // of the host's secret
	CAHash string `json:"ca,omitempty"` // of the CA that issued the certificate that the host uses
}

func hostPath(name string) string { return hostsPath + "/" + name }

// probeTimeout bounds the check whether a server is running.
const probeTimeout = 2 * time.Second

// Bootstrap stores a grant's cluster, whose only server has the given secret. If the servers' data
// was restored, Bootstrap removes the earlier servers. It replaces the authority, unless that would undo a rotation.
func (r *Registry) Bootstrap(ctx context.Context, g Grant, secret string) (Grant, error) {
	c := g.Cluster
	v, err := r.load(ctx)
	var ops []coordinator.Op
	switch {
	case errors.Is(err, ErrNotManaged):
		if err := v.s.EnsureTree(ctx); err != nil { // sets up the ACLs
			return Grant{}, err
		}
		for _, path := range []string{clusterPath, hostsPath, tokensPath} {
			ops = append(ops, coordinator.CreateOp(path, nil, coordinator.Persistent))
		}
	case err != nil:
		return Grant{}, err
	}
	self := c.Members[0]
	h := Host{Name: self.Name, Role: Server, Address: self.Address, Joined: time.Now().UTC()}
	if voters, err := v.s.Voters(ctx); err != nil {
		return Grant{}, err
	} else if voters > 1 && !g.IsOnlyVoter {
		return v.grant(h) // The other servers still have their votes, so they must stay listed.
	}
	entry := audit.Entry{Action: "cluster init", Target: h.Name}
	if v.Authority != "" {
		if g.IsOnlyVoter {
			entry.Action = "cluster restore"
		}
		removals, err := v.removeServers(ctx, h.Name, secret)
		if err != nil {
			return Grant{}, err
		}
		ops = append(ops, removals...)
	}
	if v.Supersedes(c) {
		c.Authority = v.Authority
	}
	for _, m := range v.Members {
		if m.Name != h.Name {
			c.noteRemoved(m.Name)
		}
	}
	v.Cluster = c
	record := encode(hostRecord{Host: h, SHA256: hashOf(secret)})
	ops = append(ops, v.save(), coordinator.CreateOp(hostPath(h.Name), record, coordinator.Persistent))
	if err := r.commit(ctx, v.s, entry, ops...); err != nil {
		return Grant{}, err
	}
	return c.grant(h)
}

// removeServers returns the writes that remove all servers, and the host with the given name. The host with the
// given secret is about to be added again, so its removal is not recorded.
func (v snapshot) removeServers(ctx context.Context, name, secret string) (ops []coordinator.Op, err error) {
	hosts, err := readAll[hostRecord](ctx, v.s, hostsPath)
	for _, h := range hosts {
		if h.Role != Server && h.Name != name {
			continue
		}
		ops = append(ops, coordinator.DeleteOp(hostPath(h.Name), coordinator.AnyVersion))
		if matches(secret, h.SHA256) {
			continue
		}
		removal, err := v.recordRemoval(ctx, h)
		if err != nil {
			return nil, err
		}
		ops = append(ops, removal...)
	}
	return ops, err
}

func (r *Registry) join(ctx context.Context, q JoinRequest) (g Grant, err error) {
	if err := q.check(); err != nil {
		return g, err
	}
	h := Host{Name: q.Name, Role: q.Role, Address: q.Address, Joined: time.Now().UTC(), Temporary: q.Temporary && q.Role == Worker}
	err = r.update(ctx, func(v edit) error {
		old, version, err := read[hostRecord](ctx, v.s, hostPath(h.Name))
		exists := err == nil
		if !exists && !errors.Is(err, coordinator.ErrNoNode) {
			return err
		}
		isSameHost := matches(q.Secret, old.SHA256)
		keepsAddress := old.Address == h.Address || h.Role == Worker // A worker's address follows its renewals.
		if isSameHost && old.Role == h.Role && keepsAddress && !v.hasRevoked(old.CAHash) {
			g, err = v.firstGrant(ctx, old.Host)
			return err
		}
		if err := v.checkToken(ctx, q); err != nil {
			return err
		}
		issuer, err := v.CAHash()
		if err != nil {
			return err
		}
		record := encode(hostRecord{Host: h, SHA256: hashOf(q.Secret), CAHash: issuer})
		entry := audit.Entry{Action: "cluster join", Target: h.Name}
		if h.Temporary {
			entry.Action = audit.TemporaryJoin
		}
		entry.Detail = fmt.Sprintf("role %s, address %s, token %s", h.Role, h.Address, q.TokenID)
		ops := []coordinator.Op{coordinator.CreateOp(hostPath(h.Name), record, coordinator.Persistent)}
		if exists {
			if err := r.checkReplacement(ctx, v.s, old.Host, h); err != nil {
				return err
			}
			ops[0] = coordinator.SetOp(hostPath(h.Name), record, version)
			entry.Detail += ", replaces the earlier host"
		}
		if exists && !isSameHost {
			replacement, err := v.recordReplacement(ctx, old, q.KeepsOthers)
			if err != nil {
				return err
			}
			ops = append(ops, replacement...)
		}
		if h.Role == Server {
			if err := v.addMember(h.Name, h.Address); err != nil {
				return err
			}
			ops = append(ops, v.save())
		}
		if g, err = v.firstGrant(ctx, h); err != nil {
			return err
		}
		return v.commit(ctx, entry, append(ops, coordinator.CheckOp(tokensPath+"/"+q.TokenID, 0))...)
	})
	return g, err
}

// firstGrant returns the grant for a host that is joining.
func (v snapshot) firstGrant(ctx context.Context, h Host) (Grant, error) {
	g, err := v.grant(h)
	if err == nil && h.Role == Server {
		g.WorkerToken, err = v.firstWorkerToken(ctx)
	}
	return g, err
}

// recordReplacement returns the writes for a host whose name another host takes. The names of temporary hosts are
// reused all the time, so that needs no confirmation, and must not displace the records of removals.
func (v snapshot) recordReplacement(ctx context.Context, old hostRecord, keepsOthers bool) ([]coordinator.Op, error) {
	switch {
	case old.Temporary:
		return v.recordDeparture(ctx, old)
	case keepsOthers:
		return nil, nameInUse(old.Host)
	}
	return v.recordRemoval(ctx, old)
}

func nameInUse(old Host) error {
	const text = "this host replaces the %s %s at %s, which joined on %s; if that host still exists, it deletes its credentials and stops"
	return NameInUse{Refusal(fmt.Sprintf(text, old.Role, old.Name, old.Address, old.Joined.Format(time.DateOnly)))}
}

// checkReplacement returns a [Refusal] unless a new host may take the name of an old host.
func (r *Registry) checkReplacement(ctx context.Context, s *coordinator.Session, old, h Host) error {
	remedy := fmt.Sprintf(`choose another --name, or run "mw cluster remove %s" on a server`, h.Name)
	if old.Role != h.Role {
		return refusef("%s is the name of a %s; %s", h.Name, old.Role, remedy)
	}
	if h.Role == Worker && old.Address == h.Address {
		return nil // The old worker's registration may outlast a reinstallation.
	}
	workers, _, err := s.Children(ctx, task.WorkersPath)
	if err != nil || !r.isUp(ctx, old, workers) {
		return err
	}
	refusal := Refusal(fmt.Sprintf("a host named %s is running at %s; %s", h.Name, old.Address, remedy))
	if old.Temporary {
		return NameBusy{refusal}
	}
	return refusal // A host that waited would replace a permanent host at the next restart of its worker.
}

// isUp reports whether a server accepts connections, or whether a worker is among the given instances.
func (r *Registry) isUp(ctx context.Context, h Host, workers []string) bool {
	if h.Role == Worker {
		return hasInstance(workers, h.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := r.cfg.Dial(ctx, "tcp", net.JoinHostPort(h.Address, ClientPort))
	if err == nil {
		conn.Close()
	}
	return err == nil
}

// hasInstance reports whether one of the worker instances has the given name.
func hasInstance(instances []string, name string) bool {
	return slices.ContainsFunc(instances, func(instance string) bool { return task.InstanceName(instance) == name })
}

func (r *Registry) renew(ctx context.Context, q Renewal) (Grant, error) {
	if isInvalidName(q.Name) || len(q.CAHash) != len(hashOf("")) {
		return Grant{}, refusef("the renewal has an invalid name or CA hash")
	}
	v, err := r.load(ctx)
	if err != nil {
		return Grant{}, err
	}
	h, version, err := read[hostRecord](ctx, v.s, hostPath(q.Name))
	if errors.Is(err, coordinator.ErrNoNode) || err == nil && !matches(q.Secret, h.SHA256) {
		if err := r.readmit(ctx, q); err != nil {
			return Grant{}, err
		}
		return r.renew(ctx, q)
	}
	if err == nil && v.hasRevoked(h.CAHash) && !v.hasIssued(q.certificate) {
		// A rotation finishes only when every host uses the new CA. This record was therefore restored from before
		// the rotation, and the host may have been removed in between. Or the host is temporary, and was absent.
		return Grant{}, ErrRevoked
	}
	stored := h
	if !v.hasRevoked(q.CAHash) {
		h.CAHash = q.CAHash
	}
	if h.Role == Worker && !isInvalidName(q.Address) {
		h.Address = q.Address
	}
	h.Temporary = q.Temporary && h.Role == Worker
	if err == nil && h != stored {
		_, err = v.s.Set(ctx, hostPath(h.Name), encode(h), version)
	}
	if err == nil {
		r.recordCall(ctx, v.s, h.Host, q)
	}
	if err != nil || q.Revision == v.revision() {
		return Grant{}, err
	}
	return v.grant(h.Host)
}

// Hosts lists the hosts by name.
func (r *Registry) Hosts(ctx context.Context) ([]HostStatus, error) {
	v, err := r.load(ctx)
	if err != nil {
		return nil, err
	}
	workers, _, err := v.s.Children(ctx, task.WorkersPath)
	if err != nil {
		return nil, err
	}
	hosts, err := readAll[HostStatus](ctx, v.s, hostsPath)
	var wg sync.WaitGroup
	for i, h := range hosts {
		wg.Go(func() { hosts[i].Up = r.isUp(ctx, h.Host, workers) })
	}
	wg.Wait()
	return hosts, err
}

// Remove records the removal of a host, and deletes its node record. A server first loses its vote, and finally its login.
// A repeated call finishes an interrupted call.
func (r *Registry) Remove(ctx context.Context, name string) error {
	unknown := fmt.Errorf(`there is no host %.80q; "mw cluster ls" lists the hosts`, name)
	if isInvalidName(name) {
		return unknown
	}
	hadDeparted, err := r.removeDeparted(ctx, name) // first, because such a host could return once its name is free
	if err != nil {
		return err
	}
	err = r.deleteHost(ctx, name)
	wasListed := err == nil
	if !wasListed && !errors.Is(err, coordinator.ErrNoNode) {
		return err
	}
	switch revoked, err := r.revokeFormerLogins(ctx); {
	case err != nil:
		const format = `%s is not in the cluster, but a removed server's login may still be valid; repeat "mw cluster remove %[1]s": %w`
		return fmt.Errorf(format, name, zkretry.Unfinished(err))
	case !wasListed && !hadDeparted && !slices.Contains(revoked, loginName(name)):
		return unknown
	}
	return nil
}

// deleteHost takes a host out of the ensemble and the registry. It returns [coordinator.ErrNoNode] for an unknown host.
func (r *Registry) deleteHost(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout) // for all tries together
	defer cancel()
	return r.update(ctx, func(v edit) error {
		h, version, err := read[hostRecord](ctx, v.s, hostPath(name))
		if errors.Is(err, coordinator.ErrNoNode) && v.inDoubt {
			return nil // A server stops as soon as it is removed, so its clients often lose a reply.
		}
		if err != nil {
			return err
		}
		ops, err := v.recordRemoval(ctx, h)
		if err != nil {
			return err
		}
		ops = append(ops, coordinator.DeleteOp(hostPath(name), version))
		if m, ok := v.Member(name); ok {
			if len(v.Members) == 1 {
				return fmt.Errorf("%s is the only server; add another server first", name)
			}
			if err := r.reconfigure(ctx, nil, append(m.Replaces, m.ID)); err != nil {
				return fmt.Errorf("remove %s: %w", name, zkretry.Unfinished(err))
			}
			v.removeMember(name)
			v.noteRemoved(name)
			ops = append(ops, v.save())
		}
		node, err := inventory.GetNode(ctx, v.s, name)
		if err == nil {
			err = v.commit(ctx, audit.Entry{Action: "cluster remove", Target: name}, append(ops, node.Deletion()...)...)
		}
		return zkretry.Unfinished(err)
	})
}
