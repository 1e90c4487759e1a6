package testbed

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testenv"
)

// CAFile is the path of the cluster's CA certificate on [Cluster.Laptop].
const CAFile = "/etc/mw-ca.pem"

// ClusterConfig describes a cluster and its bed.
type ClusterConfig struct {
	Config

	// ByHand issues and copies access files, and starts each role separately, so that a test can
	// control the roles through [Node]. The firewalls then also open the dynamic ports.
	// Default: "mw cluster init" and "mw cluster join".
	ByHand bool

	// S3 puts the blob store on an S3 server on another host. Default: a directory on h1.
	S3 bool

	// Env holds variables for all roles, such as MW_SESSION_TIMEOUT=10s.
	Env []string

	// WorkerFlags are appended to the command lines of the workers on h1, h2 and h3.
	WorkerFlags string
}

// A Cluster is a secured, highly available queue. The hosts h1, h2 and h3 each run a server, a master
// that serves HTTPS, and a worker with four slots and --run-as-owner.
type Cluster struct {
	*Bed
	Nodes []*Node

	// URL lists the API addresses of all masters.
	URL string

	// Laptop is a host without an access file.
	Laptop *Host

	// Admin, Alice and Bob are the shells of root, alice and bob on Laptop. Each has run "mw login",
	// and has its token in the file ~/token.
	Admin, Alice, Bob Shell

	// S3 is the host of the S3 server, if there is one.
	S3 *Host

	cfg         ClusterConfig
	workerToken string
}

// A Node is a host of a cluster. Its worker has the host's name, and the label host=NAME.
type Node struct {
	*Host
	Server, Master, Worker *Process // set only with ByHand
	Supervisor             *Process // "mw cluster init" or "mw cluster join"; nil with ByHand
}

// NewCluster starts a cluster in a new bed, and waits until it is ready.
func NewCluster(t testing.TB, cfg ClusterConfig) *Cluster {
	t.Helper()
	Need(t)
	if cfg.ByHand && cfg.Ports == "" {
		cfg.Ports = DocumentedPorts + ", 32768-60999"
	}
	if cfg.S3 {
		cfg.Share = append(slices.Clip(cfg.Share), filepath.Dir(testenv.SeaweedFS(t)))
		cfg.Env = append(slices.Clip(cfg.Env), "AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=password",
			"MW_WORKER_PASS_ENV=AWS_EC2_METADATA_DISABLED") // for mw commands inside tasks
	}
	c := &Cluster{Bed: New(t, cfg.Config), cfg: cfg, URL: "https://h1:7181,https://h2:7181,https://h3:7181"}
	for _, name := range []string{"h1", "h2", "h3"} {
		c.Nodes = append(c.Nodes, &Node{Host: c.AddHost(name)})
	}
	c.Laptop = c.AddHost("laptop")
	storeFlags, store := "", "/srv/mw-blobs"
	if cfg.S3 {
		c.startS3()
		storeFlags, store = "--endpoint http://s3:9000", "s3://bucket/mw"
	}
	if cfg.ByHand {
		c.setUpByHand(storeFlags + " " + store)
	} else {
		c.initAndJoin(storeFlags + " --store " + store)
	}

	c.Laptop.write(CAFile, "644", strings.NewReader(c.Nodes[0].Run("mw access show --ca /etc/mw/access")))
	for url := range strings.SplitSeq(c.URL, ",") {
		c.Laptop.Await("curl -fsS -o /dev/null --cacert " + CAFile + " " + url + "/v1/openapi.json")
	}
	c.Admin, c.Alice, c.Bob = c.logIn("root", "operator --role admin"), c.logIn("alice", "alice"), c.logIn("bob", "bob")
	for _, n := range c.Nodes {
		c.AwaitWorker(n.Name)
	}
	return c
}

// AddWorker adds a host that runs only a worker, with additional flags.
func (c *Cluster) AddWorker(name, flags string) *Node {
	c.t.Helper()
	n := &Node{Host: c.AddHost(name)}
	c.Nodes = append(c.Nodes, n)
	if c.cfg.ByHand {
		c.Nodes[0].Run("mw access issue --role worker " + name)
		c.copyAccessFile(n)
		n.Worker = c.startRole(n, "worker --name "+name+" --run-as mw "+n.workerFlags(flags))
	} else {
		c.startSupervisor(n, "join "+c.workerToken, flags)
	}
	c.AwaitWorker(name)
	return n
}

// AwaitWorker waits until a worker is registered and alive.
func (c *Cluster) AwaitWorker(name string) {
	c.t.Helper()
	c.Admin.Await("mw workers | grep -E '^" + name + "[- ].* alive'")
}

func (n *Node) workerFlags(more string) string {
	return fmt.Sprintf("--run-as-owner --slots 4 --label host=%s %s", n.Name, more)
}

func (c *Cluster) startS3() {
	c.t.Helper()
	c.S3 = c.AddHost("s3")
	c.S3.OpenPorts("9000")
	c.S3.With(c.cfg.Env...).Start(Quote(testenv.SeaweedFS(c.t)) + ` server -dir /srv -ip 127.0.0.1 \
		-master.telemetry=false -master.peers none -master.volumeSizeLimitMB 256 -volume.max 30 \
		-volume.minFreeSpace 100MiB -s3 -s3.ip.bind 0.0.0.0 -s3.port 9000 -s3.port.iceberg 0`)
	c.Laptop.Await("curl -sS s3:9000") // The first upload creates the bucket.
}

func (c *Cluster) initAndJoin(storeFlags string) {
	c.t.Helper()
	first := c.Nodes[0]
	c.startSupervisor(first, "init --address h1 "+storeFlags, c.cfg.WorkerFlags)
	serverToken := first.Supervisor.AwaitOutput(`mwjoin_server_\S+`)
	c.workerToken = first.Supervisor.AwaitOutput(`mwjoin_worker_\S+`)
	for _, n := range c.Nodes[1:] {
		c.startSupervisor(n, "join --address "+n.Name+" "+serverToken, c.cfg.WorkerFlags)
	}
}

func (c *Cluster) startSupervisor(n *Node, args, workerFlags string) {
	c.t.Helper()
	n.Supervisor = c.startRole(n, "cluster "+args+" -- "+n.workerFlags(workerFlags))
	n.Supervisor.AwaitOutput("^" + n.Name + " is ready$")
}

func (c *Cluster) setUpByHand(store string) {
	c.t.Helper()
	first := c.Nodes[0]
	first.Run("mw access new h1,h2,h3; mw access issue --role server")
	for _, n := range c.Nodes {
		c.copyAccessFile(n)
		n.Server = c.startRole(n, "server")
	}
	for _, n := range c.Nodes {
		n.Master = c.startRole(n, "master --api-listen 0.0.0.0")
		n.Worker = c.startRole(n, "worker --name "+n.Name+" --run-as mw "+n.workerFlags(c.cfg.WorkerFlags))
		if n == first { // The active master creates a directory store on its own host.
			first.Await("mw zk get /master && mw store set " + store)
		}
	}
}

func (c *Cluster) copyAccessFile(n *Node) {
	c.t.Helper()
	n.WriteFile("/etc/mw/access", c.Nodes[0].Run("cat "+n.Name+".access")+"\n")
}

func (c *Cluster) startRole(n *Node, args string) *Process {
	c.t.Helper()
	return n.With("MW_CONNECT_TIMEOUT=0").With(c.cfg.Env...).Start("mw " + args)
}

func (c *Cluster) logIn(user, tokenArgs string) Shell {
	c.t.Helper()
	s := c.Laptop.As(user)
	s.WriteFile("token", c.Nodes[0].Run("mw token create "+tokenArgs))
	s.Await("mw login --tls-ca " + CAFile + " " + c.URL + " < token")
	return s
}
