package conformance

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/mwqueue/mw/coordinator"
	apiclient "github.com/mwqueue/mw/internal/api/client"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// briefFaults matches the points after which the writer can ask ZooKeeper for the outcome.
const briefFaults = "zk-(cut|drop|expire)@"

func init() {
	revoke := func(ctx context.Context, c *caller) error { return c.tokens.RevokeToken(ctx, "bob") }
	addRows(
		row{
			name: "token-create", covers: []string{"Tokens.CreateToken"}, do: createBobsToken, observe: observeBob, mustSucceed: briefFaults,
			recover: func(ctx context.Context, c *caller) error {
				if err := revoke(ctx, c); err != nil && !errors.Is(err, auth.ErrNoToken) {
					return err
				}
				return createBobsToken(ctx, c)
			},
			alwaysSampled: "zk-drop@",
		},
		row{
			name: "token-revoke", covers: []string{"Tokens.RevokeToken"}, prepare: createBobsToken, do: revoke, observe: observeBob,
			mustSucceed: briefFaults, alreadyDone: []error{auth.ErrNoToken},
		},
		row{
			name: "token-stop-work", covers: []string{"Queue.RevokeWithWork"}, prepare: inOrder(createBobsToken, createBobsWork), observe: observeBob,
			do: func(ctx context.Context, c *caller) error { return errorOf(c.queue.RevokeWithWork(ctx, "bob")) },
		},
		row{
			name: "owner-rm", covers: []string{"Queue.RemoveOwner"}, prepare: inOrder(createBobsToken, createBobsWork), observe: observeBob,
			do: func(ctx context.Context, c *caller) error { return errorOf(c.queue.RemoveOwner(ctx, "bob")) },
		},
	)
}

func createBobsToken(ctx context.Context, c *caller) error {
	secret, err := c.tokens.CreateToken(ctx, auth.Token{Name: "bob", Role: auth.User})
	if err == nil && ctx.Err() == nil {
		c.notes["secret"] = secret
	}
	return err
}

// createBobsWork uses Bob's token to create a waiting task, a private secret and a schedule.
func createBobsWork(ctx context.Context, c *caller) error {
	listener := zktest.NewListener()
	defer c.serveAPI(listener, c.servers)()
	transport := &http.Transport{DialContext: listener.Dial}
	bob := must(apiclient.New(apiclient.Config{URL: "http://third.invalid", Token: c.notes["secret"], Transport: transport}))
	defer bob.Close()
	spec := functionSpec("succeed")
	spec.Queue = idleQueue
	must(bob.Submit(ctx, spec))
	check(bob.SetSecret(ctx, "PASSWORD", "value", false))
	return addYearlySchedule(ctx, &caller{queue: bob})
}

// observeTokens lists the API tokens, and states whether the caller has a valid secret.
func observeTokens(ctx context.Context, c *caller) string {
	sessions := coordinator.NewClient(c.servers)
	defer sessions.Close()
	_, err := auth.NewVerifier(sessions).Verify(ctx, c.notes["secret"])
	return fmt.Sprintf("tokens %v, valid secret %t", c.childrenOf(ctx, task.TokensPath), err == nil)
}

func observeBob(ctx context.Context, c *caller) string {
	removals := must(seal.ReadOwnerHistory(ctx, must(c.direct.Session(ctx)), "bob", nil))
	return fmt.Sprintf("%s; %d removals; %d secrets; %s%s",
		observeTokens(ctx, c), len(removals), len(must(c.direct.AllSecrets(ctx))), observeScheduleSettings(ctx, c), observeTasks(ctx, c))
}
