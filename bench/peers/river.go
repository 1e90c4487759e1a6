package main

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

// riverKind configures River. PostgreSQL syncs every commit by default. River fetches jobs at most
// once per FetchCooldown. That setting is lowered, because its default of 100 ms would cap 10 slots
// at 100 tasks per second.
var riverKind = kind{
	name: "river", figures: common,
	programs: []program{postgres("initdb"), postgres("postgres")},
	done:     "PostgreSQL has recorded its completion, which River does every 250 ms or every 100 tasks",
	start: func(ctx context.Context, t *trial) (*queue, error) {
		address, err := startPostgres(ctx, t, moduleVersion("github.com/riverqueue/river"))
		if err != nil {
			return nil, err
		}
		pool, err := dialPostgres(ctx, address)
		if err != nil {
			return nil, err
		}
		defer pool.Close()
		migrator, err := rivermigrate.New(riverpgxv5.New(pool), &rivermigrate.Config{Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			return nil, err
		}
		if _, err := migrator.Migrate(ctx, rivermigrate.DirectionUp, nil); err != nil {
			return nil, err
		}
		completions, err := t.startWorkers(address)
		return &queue{nodes: []string{address}, dial: openRiver, completions: completions}, err
	},
	work: func(ctx context.Context, address string, count func(stage)) error {
		pool, err := dialPostgres(ctx, address)
		if err != nil {
			return err
		}
		workers := river.NewWorkers()
		river.AddWorker(workers, river.WorkFunc(func(context.Context, *river.Job[nothing]) error {
			count(handled)
			return nil
		}))
		client, err := river.NewClient(riverpgxv5.New(pool), &river.Config{
			Queues:  map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: slots}},
			Workers: workers, FetchCooldown: time.Millisecond, Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			return err
		}
		completed, _ := client.SubscribeConfig(&river.SubscribeConfig{Kinds: []river.EventKind{river.EventKindJobCompleted}, ChanSize: 100_000})
		if err := client.Start(ctx); err != nil {
			return err
		}
		for range completed {
			count(confirmed)
		}
		return nil
	},
}

// postgres describes a PostgreSQL executable. Debian installs the server's executables outside
// PATH.
func postgres(name string) program {
	return program{name: name, places: []string{"/usr/lib/postgresql/*/bin"}, install: fromConda, pack: "postgresql"}
}

// startPostgres creates a database, starts its server and returns the address.
func startPostgres(ctx context.Context, t *trial, libraryVersion string) (address string, err error) {
	if address, err = freeAddress(); err != nil {
		return "", err
	}
	version, err := t.versionOf("postgres", "--version")
	if err != nil {
		return "", err
	}
	t.version = libraryVersion + " on PostgreSQL " + version
	data := filepath.Join(t.dir, "data")
	if err := os.Mkdir(data, 0o700); err != nil {
		return "", err
	}
	create := t.command(t.found["initdb"], "--pgdata", data, "--username", "postgres", "--auth", "trust", "--encoding", "UTF8", "--locale", "C", "--no-sync")
	if err := notAsRoot(t.dir, data, create); err != nil {
		return "", err
	}
	if out, err := create.CombinedOutput(); err != nil {
		return "", fmt.Errorf("initdb: %w: %s", err, out)
	}
	host, port, _ := net.SplitHostPort(address)
	server := t.command(t.found["postgres"], "-D", data, "-h", host, "-p", port, "-k", "", "-c", "shared_buffers=1GB", "-c", "max_wal_size=4GB")
	server.SysProcAttr = create.SysProcAttr
	return address, t.startServer(ctx, "server", address, server)
}

// notAsRoot makes cmd run as an unprivileged user if this process is root, because PostgreSQL
// refuses to run as root.
func notAsRoot(dir, data string, cmd *exec.Cmd) error {
	if os.Geteuid() != 0 {
		return nil
	}
	const nobody = 65534
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	if err := os.Chmod(dir, 0o711); err != nil { // the files inside keep their own restrictive modes
		return err
	}
	return os.Chown(data, nobody, nobody)
}

// dialPostgres retries until the server accepts a connection.
func dialPostgres(ctx context.Context, address string) (*pgxpool.Pool, error) {
	pool, err := pgxpool.New(ctx, fmt.Sprintf("postgres://postgres@%s/postgres?pool_max_conns=%d", address, submitters+slots))
	if err != nil {
		return nil, err
	}
	if err := retry(ctx, pool.Ping); err != nil {
		pool.Close()
		return nil, err
	}
	return pool, nil
}

// The nothing type is the no-op job for River.
type nothing struct {
	Payload string `json:"payload,omitempty"`
}

func (nothing) Kind() string { return "nothing" }

type riverClient struct {
	pool   *pgxpool.Pool
	client *river.Client[pgx.Tx]
}

// openRiver connects a client. Its pool opens only one connection, because the client makes one request at a time.
func openRiver(ctx context.Context, address string) (client, error) {
	pool, err := dialPostgres(ctx, address)
	if err != nil {
		return nil, err
	}
	c, err := river.NewClient(riverpgxv5.New(pool), &river.Config{})
	return &riverClient{pool: pool, client: c}, err
}

func (c *riverClient) submit(ctx context.Context, n int, spec taskSpec) (err error) {
	job := nothing{Payload: spec.payload}
	if n == 1 {
		_, err = c.client.Insert(ctx, job, nil)
		return err
	}
	_, err = c.client.InsertManyFast(ctx, slices.Repeat([]river.InsertManyParams{{Args: job}}, n))
	return err
}

func (c *riverClient) close() { c.pool.Close() }
