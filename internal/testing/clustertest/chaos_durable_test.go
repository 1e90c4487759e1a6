package clustertest_test

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/internal/testing/clustertest"
)

var durableOrders = flag.Int("durable.orders", 200, "number of tasks in TestLongDurableChaos")

const (
	ordersPerKey          = 5
	durableSessionTimeout = 4 * time.Second
)

// Durable functions with order keys run while workers, masters and servers are killed. No recorded step
// may run again, no message may be lost or consumed twice, and the tasks of a key must run in submit order.
func TestLongDurableChaos(t *testing.T) {
	seed, keys := cmp.Or(*chaosSeed, rand.Uint64()), *durableOrders/ordersPerKey
	orders := keys * ordersPerKey
	t.Logf("to replay, pass -chaos.seed=%d -durable.orders=%d", seed, orders)
	c := newDurableChaos(t, seed)
	client := openLibraryClient(t, c.cluster)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute+time.Duration(orders)*200*time.Millisecond)
	defer cancel()

	// The channel has no buffer, so that a fast machine cannot finish the orders before the last fault.
	finished := make(chan struct{})
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(100)
	g.Go(func() error { return c.killDuring(ctx, orders, finished) })
	for key := range keys {
		g.Go(func() error { return placeOrders(ctx, client, key, finished) })
	}
	if err := g.Wait(); err != nil {
		t.Fatalf("%v (faults so far: %v)", err, c.faults)
	}
	must(0, c.cluster.Close())(t)
	counts := auditOrders(t, filepath.Join(c.dir, "trace"), orders)
	t.Logf("%d orders, %d attempts, %d steps interrupted before they were recorded, faults %v",
		orders, counts["start"], counts["run"]-2*orders, c.faults)
}

func newDurableChaos(t *testing.T, seed uint64) *chaos {
	c := &chaos{t: t, rng: rand.New(rand.NewPCG(seed, 0)), dir: t.TempDir(), faults: make(map[string]int)}
	self := must(os.Executable())(t)
	c.cluster = startCluster(t, clustertest.Config{
		Members: cmp.Or(*chaosMembers, 3), SessionTimeout: durableSessionTimeout,
		Via: func(name string) []string {
			if strings.HasPrefix(name, "w") {
				return []string{self, orderWorkerCommand, c.dir, name}
			}
			return []string{"env", "MW_MASTER_MAX_LOST=100"} // No order is a poison task.
		},
	})
	for i := range 2 {
		c.masters = append(c.masters, must(c.cluster.StartMaster(fmt.Sprint("m", i+1)))(t))
	}
	for i := range 3 {
		c.workers = append(c.workers, must(c.cluster.StartWorker(fmt.Sprint("w", i+1), 0))(t))
	}
	return c
}

func openLibraryClient(t *testing.T, c *clustertest.Cluster) *mw.Client {
	client := must(mw.Open(mw.ClientConfig{Coordinator: coordinatorConfig(c)}))(t)
	t.Cleanup(func() { client.Close() })
	return client
}

// killDuring spreads kills evenly over the orders. Each round kills every process once, in random order.
func (c *chaos) killDuring(ctx context.Context, orders int, finished <-chan struct{}) error {
	victims := slices.Concat(c.workers, c.masters, c.cluster.Members())
	every := max(1, min(orders/(len(victims)+2), 150))
	for n := 1; n <= orders; n++ {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-finished:
		}
		if n%every != 0 || n+every >= orders {
			continue
		}
		turn := (n/every - 1) % len(victims)
		if turn == 0 {
			c.rng.Shuffle(len(victims), func(i, j int) { victims[i], victims[j] = victims[j], victims[i] })
		}
		c.pause(ctx, time.Millisecond, 50*time.Millisecond)
		if err := c.restart(ctx, "kill "+victims[turn].Name, victims[turn]); err != nil {
			return err
		}
	}
	return nil
}

// placeOrders submits the orders of one key, with rising priorities, and waits for them. Orders with an odd
// number receive their messages early, so only the order key keeps them from finishing first.
func placeOrders(ctx context.Context, client *mw.Client, key int, finished chan<- struct{}) error {
	var tasks []*mw.Task[int, mw.None]
	for i := range ordersPerKey {
		n := key*ordersPerKey + i
		order, err := chaosOrder.Submit(ctx, client, n, mw.Priority(i), mw.Retry(1, mw.Backoff{First: 100 * time.Millisecond}),
			mw.OrderKey(fmt.Sprint("customer-", key)))
		if err == nil && n%2 == 1 {
			err = approve(ctx, client, order.ID(), n)
		}
		if err != nil {
			return fmt.Errorf("place order %d: %w", n, err)
		}
		tasks = append(tasks, order)
	}
	for i, order := range tasks {
		n := key*ordersPerKey + i
		if n%2 == 0 {
			if err := approve(ctx, client, order.ID(), n); err != nil {
				return err
			}
		}
		if _, err := order.Wait(ctx); err != nil {
			return fmt.Errorf("wait for order %d (%s): %w", n, order.ID(), err)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case finished <- struct{}{}:
		}
	}
	return nil
}

// approve sends an order's first message twice with an idempotency key, and its second message without a key.
func approve(ctx context.Context, client *mw.Client, id string, order int) error {
	for i, key := range []string{"first", "first", ""} {
		if err := client.Send(ctx, id, "approval", messagesPerOrder*order+i/2, key); err != nil {
			return fmt.Errorf("send to order %d (%s): %w", order, id, err)
		}
	}
	return nil
}

// auditOrders checks the trace, and returns the number of events of each kind.
func auditOrders(t *testing.T, trace string, orders int) map[string]int {
	events, counts := make([][]orderEvent, orders), make(map[string]int)
	ended := make([]bool, orders)
	for line := range strings.Lines(string(must(os.ReadFile(trace))(t))) {
		var e orderEvent
		must(0, json.Unmarshal([]byte(line), &e))(t)
		if e.Order%ordersPerKey > 0 && !ended[e.Order-1] {
			t.Fatalf("%+v happened before the previous order of its key ended", e)
		}
		ended[e.Order] = ended[e.Order] || e.Kind == "end"
		events[e.Order] = append(events[e.Order], e)
		counts[e.Kind]++
	}
	byFence := func(a, b orderEvent) int { return cmp.Compare(a.Fence, b.Fence) }
	for n := range orders {
		if !ended[n] {
			t.Fatalf("order %d succeeded without reaching its end: %v", n, events[n])
		}
		if n%ordersPerKey > 0 && slices.MinFunc(events[n], byFence).Fence <= slices.MaxFunc(events[n-1], byFence).Fence {
			t.Errorf("order %d was assigned after its successor: %v, %v", n-1, events[n-1], events[n])
		}
		if err := auditOrder(n, events[n]); err != nil {
			t.Errorf("order %d: %v: %v", n, err, events[n])
		}
	}
	return counts
}

// auditOrder checks the steps and messages that the attempts of one order observed.
func auditOrder(order int, events []orderEvent) error {
	first := int64(messagesPerOrder * order)
	messages := map[string]int64{"0": first, "1": first + 1, "2": noMessage}
	lastRun := make(map[string]int64) // the highest fence that ran each step
	seen := make(map[orderEvent]bool)
	for _, e := range events {
		if seen[e] {
			return fmt.Errorf("%+v happened twice", e)
		}
		seen[e] = true
		if e.Kind == "run" {
			lastRun[e.Name] = max(lastRun[e.Name], e.Fence)
		}
	}
	for _, e := range events {
		if e.Kind == "step" && e.Value != lastRun[e.Name] {
			return fmt.Errorf("attempt %d recorded the step %s, but attempt %d ran it last", e.Value, e.Name, lastRun[e.Name])
		}
		if e.Kind == "message" && e.Value != messages[e.Name] {
			return fmt.Errorf("receive number %s returned %d, want %d", e.Name, e.Value, messages[e.Name])
		}
	}
	return nil
}
