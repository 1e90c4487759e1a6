package conformance

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
	"github.com/rs/zerolog"
)

const (
	registryPath = "/mw-cluster"
	hostSecret   = "a secret that is long enough for the host "
)

// A registryCaller is a caller with a host registry.
type registryCaller struct {
	*caller
	registry *enroll.Registry
}

// onRegistry returns an action that opens a registry for the given steps.
func onRegistry(steps ...func(registryCaller, context.Context) error) action {
	return func(ctx context.Context, c *caller) error {
		registry := enroll.Open(c.coordinator, zerolog.Nop())
		defer registry.Close()
		for _, step := range steps {
			if err := step(registryCaller{c, registry}, ctx); err != nil {
				return err
			}
		}
		return nil
	}
}

// unlessDone repeats an action, and accepts the error with which it reports that the first call has worked.
func unlessDone(repeat action, message string) action {
	return func(ctx context.Context, c *caller) error {
		if err := repeat(ctx, c); err != nil && !strings.Contains(err.Error(), message) {
			return err
		}
		return nil
	}
}

func init() {
	type rc = registryCaller
	oneServer := onRegistry(rc.bootstrap)
	withToken := onRegistry(rc.bootstrap, rc.createToken)
	withTemporaryHost := onRegistry(rc.bootstrap, rc.createWorkerToken, rc.joinTemporarily)
	twoServers := onRegistry(rc.bootstrap, rc.createToken, rc.join, rc.isolateAccounts)
	for _, r := range []row{
		{name: "cluster-init", covers: []string{"Registry.Bootstrap"}, do: oneServer},
		{name: "cluster-join", covers: []string{"Registry.Serve"}, prepare: withToken, do: onRegistry(rc.join)},
		{name: "cluster-renew", prepare: oneServer, do: onRegistry(rc.renew)},
		{name: "cluster-publish", covers: []string{"Registry.PublishHosts"}, prepare: oneServer, do: onRegistry(rc.publish)},
		{name: "cluster-leave", prepare: withTemporaryHost, do: onRegistry(rc.leave)},
		{name: "cluster-return", prepare: inOrder(withTemporaryHost, onRegistry(rc.leave)), do: onRegistry(rc.renewTemporary)},
		{
			name: "cluster-expire", covers: []string{"Registry.ExpireHosts"},
			prepare: inOrder(withTemporaryHost, onRegistry(rc.awaitSilence)), do: onRegistry(rc.expire),
		},
		{name: "cluster-reserve", covers: []string{"Registry.SetReserve"}, prepare: oneServer, do: onRegistry(rc.setReserve), mustSucceed: briefFaults},
		{
			name: "cluster-first-token", covers: []string{"Registry.CreateFirstWorkerToken"}, prepare: oneServer, do: onRegistry(rc.createWorkerToken),
			recover: onRegistry(rc.revokeListedTokens, rc.createWorkerToken), mustSucceed: briefFaults,
		},
		{name: "cluster-accounts", covers: []string{"Registry.SetAccounts"}, prepare: oneServer, do: onRegistry(rc.isolateAccounts)},
		{name: "cluster-login", covers: []string{"Registry.Login"}, prepare: twoServers, do: onRegistry(rc.login), mustSucceed: briefFaults},
		{
			name: "cluster-token-create", covers: []string{"Registry.CreateToken"}, prepare: oneServer, do: onRegistry(rc.createToken),
			recover: onRegistry(rc.revokeListedTokens, rc.createToken), mustSucceed: briefFaults,
		},
		{
			name: "cluster-token-revoke", covers: []string{"Registry.RevokeToken"}, prepare: withToken, do: onRegistry(rc.revokeListedTokens),
			mustSucceed: briefFaults,
		},
		{
			name: "cluster-rotate", covers: []string{"Registry.Rotate"}, prepare: oneServer, do: onRegistry(rc.rotate),
			recover: unlessDone(onRegistry(rc.rotate), "already in progress"), mustSucceed: briefFaults,
		},
		{
			name: "cluster-rotate-finish", prepare: onRegistry(rc.bootstrap, rc.rotate, rc.renew), do: onRegistry(rc.finishRotation),
			recover: unlessDone(onRegistry(rc.finishRotation), "no key rotation"), mustSucceed: briefFaults,
		},
		{
			// A removed server drops its connections, so lost replies are common in this operation.
			name: "cluster-remove", covers: []string{"Registry.Remove"}, prepare: inOrder(twoServers, onRegistry(rc.login)), do: onRegistry(rc.remove),
			recover: unlessDone(onRegistry(rc.remove), "there is no host"), mustSucceed: briefFaults, alwaysSampled: "zk-(drop|kill)@[1-3]$",
		},
	} {
		r.directOnly, r.observe = true, observeRegistry
		addRows(r)
	}
}

func observeRegistry(ctx context.Context, c *caller) string {
	s := must(c.direct.Session(ctx))
	stat, exists, err := s.Exists(ctx, registryPath)
	if check(err); !exists {
		return "no registry"
	}
	cluster := c.storedCluster(ctx)
	changes := stat.Version
	if cluster.Authority == c.notes["authority"] { // A repeated bootstrap stores the record again.
		changes = 0
	}
	renewed := bytes.Contains(c.dataOf(ctx, registryPath+"/hosts/h1"), []byte(`"ca"`))
	state := fmt.Sprintf("hosts %v, %d servers, %d removals, %d departures, %d join tokens, authority %d, renewed %t, reserve %v, accounts %q, %s",
		c.childrenOf(ctx, registryPath+"/hosts"), len(cluster.Members), len(c.childrenOf(ctx, registryPath+"/removed")),
		len(c.childrenOf(ctx, registryPath+"/departed")), len(c.childrenOf(ctx, registryPath+"/tokens")), changes, renewed,
		cluster.Reserve, must(inventory.ReadAccountMode(ctx, s)), observeTokens(ctx, c))
	hasWorker := len(c.childrenOf(ctx, registryPath+"/hosts")) > len(cluster.Members)
	if !renewed && !hasWorker { // A renewal also publishes its host, but does not promise that.
		state += fmt.Sprintf(", published %v", must(inventory.HostNames(ctx, s)))
	}
	return state
}

func (c *caller) storedCluster(ctx context.Context) (cluster enroll.Cluster) {
	check(json.Unmarshal(c.dataOf(ctx, registryPath), &cluster))
	return cluster
}

func (c registryCaller) bootstrap(ctx context.Context) error {
	cluster := must(enroll.NewCluster("h1", "h1.invalid", day))
	c.notes["authority"] = cluster.Authority
	return errorOf(c.registry.Bootstrap(ctx, enroll.Grant{Cluster: cluster}, hostSecret+"h1"))
}

func (c registryCaller) createToken(ctx context.Context) error {
	token, err := c.registry.CreateToken(ctx, enroll.Server, 0)
	c.notes["join ID"], c.notes["join secret"] = token.ID, token.Secret
	return err
}

func (c registryCaller) createWorkerToken(ctx context.Context) error {
	token, err := c.registry.CreateFirstWorkerToken(ctx, 0)
	c.notes["join ID"], c.notes["join secret"] = token.ID, token.Secret
	return err
}

func (c registryCaller) setReserve(ctx context.Context) error {
	return errorOf(c.registry.SetReserve(ctx, enroll.Reserve{Auto: true}))
}

func (c registryCaller) revokeListedTokens(ctx context.Context) error {
	for _, token := range must(c.registry.Tokens(ctx)) {
		if err := c.registry.RevokeToken(ctx, token.ID); err != nil {
			return err
		}
	}
	return nil
}

func (c registryCaller) isolateAccounts(ctx context.Context) error {
	return c.registry.SetAccounts(ctx, inventory.AccountSettings{Mode: inventory.AccountsIsolated})
}

func (c registryCaller) login(ctx context.Context) error {
	secret, err := c.registry.Login(ctx, "h2", c.notes["secret"])
	if err == nil && ctx.Err() == nil {
		c.notes["secret"] = secret
	}
	return err
}

func (c registryCaller) rotate(ctx context.Context) error { return c.registry.Rotate(ctx, false) }
func (c registryCaller) finishRotation(ctx context.Context) error {
	return c.registry.Rotate(ctx, true)
}
func (c registryCaller) remove(ctx context.Context) error { return c.registry.Remove(ctx, "h2") }

func (c registryCaller) publish(ctx context.Context) error {
	return c.runLoop(ctx, 30*time.Second, c.registry.PublishHosts)
}

// awaitSilence publishes the hosts until a temporary host counts as vanished.
func (c registryCaller) awaitSilence(ctx context.Context) error {
	return c.runLoop(context.WithoutCancel(ctx), 2*time.Minute, c.registry.PublishHosts)
}

func (c registryCaller) expire(ctx context.Context) error {
	return c.runLoop(ctx, 45*time.Second, c.registry.ExpireHosts)
}

// runLoop runs a background loop for several rounds. The loop reports no outcome, and continues after an outage.
func (c registryCaller) runLoop(ctx context.Context, d time.Duration, loop func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	if c.point.fault == outage {
		defer time.AfterFunc(2*faultTimeout, c.zooKeeper.Reconnect).Stop()
	}
	return loop(ctx)
}

func (c registryCaller) join(ctx context.Context) error {
	return c.post(ctx, "/v1/join", enroll.JoinRequest{
		Name: "h2", Role: enroll.Server, Address: "h2.invalid", Secret: hostSecret + "h2", TokenID: c.notes["join ID"], TokenSecret: c.notes["join secret"],
	})
}

func (c registryCaller) renew(ctx context.Context) error {
	return c.post(ctx, "/v1/renew", enroll.Renewal{Name: "h1", Secret: hostSecret + "h1", CAHash: must(c.storedCluster(ctx).CAHash())})
}

func (c registryCaller) joinTemporarily(ctx context.Context) error {
	return c.post(ctx, "/v1/join", enroll.JoinRequest{
		Name: "cloud1", Role: enroll.Worker, Address: "cloud1.invalid", Secret: hostSecret + "cloud1", Temporary: true,
		TokenID: c.notes["join ID"], TokenSecret: c.notes["join secret"],
	})
}

func (c registryCaller) leave(ctx context.Context) error {
	return c.post(ctx, "/v1/leave", enroll.Renewal{Name: "cloud1", Secret: hostSecret + "cloud1"})
}

func (c registryCaller) renewTemporary(ctx context.Context) error {
	return c.post(ctx, "/v1/renew", enroll.Renewal{Name: "cloud1", Secret: hostSecret + "cloud1", CAHash: must(c.storedCluster(ctx).CAHash()), Temporary: true})
}

// post serves one request of a host in memory. A host repeats its request after the status 503.
func (c registryCaller) post(ctx context.Context, path string, body any) error {
	accessFile, listener := filepath.Join(c.dir, "access"), zktest.NewListener()
	check(os.WriteFile(accessFile, must(c.storedCluster(ctx).Issue(task.RoleServer, "h1", nil)), 0o600))
	var serving sync.WaitGroup
	defer serving.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	serving.Go(func() { check(c.registry.Serve(ctx, listener, accessFile)) })

	transport := &http.Transport{DialContext: listener.Dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	defer transport.CloseIdleConnections()
	request := must(http.NewRequestWithContext(ctx, http.MethodPost, "https://h1.invalid"+path, bytes.NewReader(must(json.Marshal(body)))))
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	switch text, err := io.ReadAll(response.Body); response.StatusCode {
	case http.StatusOK:
		return err
	case http.StatusServiceUnavailable:
		return fmt.Errorf("%w: %s", coordinator.ErrUnknownOutcome, text)
	default:
		return fmt.Errorf("%s: %s", response.Status, text)
	}
}
