package step

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"time"
)

// JobVariable is the environment variable that holds the path of a task's [Job] file.
const JobVariable = "MW_JOB"

// ToleranceVariable is the environment variable that holds the disconnection tolerance of the enclosing task or
// allocation, as a Go duration.
const ToleranceVariable = "MW_OUTAGE_TOLERANCE"

// ErrNoJob reports that the process does not belong to a task that can have steps.
var ErrNoJob = errors.New("not inside a job")

// A Job describes one attempt to its own processes on one node. The worker writes it to a file.
type Job struct {
	Dir  string // the task's working directory on this node
	Bin  string // the directory with the links to srun and its relatives
	GPUs int    // per node

	// Nodes lists the task's nodes in order. It is empty on all nodes except the first.
	Nodes []Node
	Key   PrivateKey // the launcher's key

	Agent *AgentConfig // set if the task's command on this node is an agent

	path string
}

// A Node is one worker of a task.
type Node struct {
	Name   string // the host name, unless an earlier node has the same host
	Worker string // the worker's name
	CPUs   int
	Endpoint
}

// An Endpoint is the address of an agent. The zero value stands for the launcher's own node.
type Endpoint struct {
	Addrs []string `json:"addrs,omitempty"` // alternatives, best first
	Key   string   `json:"key,omitempty"`   // the agent's public key

	// Supervised is true if the workers detect the agent's death. TCP keepalives are then off, because they
	// would end a step during a partition that the task tolerates.
	Supervised bool `json:"supervised,omitempty"`

	// LostAfter is the job's disconnection tolerance. The keepalives of an agent that is not supervised outlast it.
	LostAfter time.Duration `json:"lost_after,omitempty"`
}

// keepAliveFor returns TCP keepalives that keep a silent connection open for as long as a job with the given
// disconnection tolerance can survive. The tolerance starts when the worker's session ends, so a margin is added.
func keepAliveFor(lostAfter time.Duration) net.KeepAliveConfig {
	const (
		margin      = 135 * time.Second // Go's default, which applies to a job without a tolerance
		minInterval = 15 * time.Second
		maxProbes   = 120 // Linux allows 127
	)
	total := max(lostAfter, 0) + margin
	interval := max(minInterval, (total/maxProbes + time.Second).Truncate(time.Second))
	return net.KeepAliveConfig{Enable: true, Idle: minInterval, Interval: interval, Count: int((total + interval - 1) / interval)}
}

// An AgentConfig configures [RunAgent].
type AgentConfig struct {
	LostAfter time.Duration `json:"lost_after,omitempty"` // see Endpoint.LostAfter

	ListenIP    string // empty or unspecified for all interfaces
	Ports       string // a range such as "7200-7299"; empty for any port
	LauncherKey string // the only public key that may start steps

	// Announce is the path of a FIFO that receives the agent's [Endpoint] as one line of JSON. If it
	// is empty, the agent prints the line.
	Announce string

	// Command is set for an interactive task. The agent runs it for the first launcher, and then exits
	// with the command's exit code.
	Command []string

	// JobWait is how long the background jobs of Command may outlast it. If it is not 0, a job that must be killed
	// fails the command.
	JobWait time.Duration `json:",omitempty"`
}

// ReadJob reads the file that [JobVariable] names.
func ReadJob() (*Job, error) {
	j := &Job{path: os.Getenv(JobVariable)}
	if j.path == "" {
		return nil, ErrNoJob
	}
	data, err := os.ReadFile(j.path)
	if err == nil {
		err = json.Unmarshal(data, j)
	}
	if err != nil {
		return nil, fmt.Errorf("read the job's description in $%s, which only the running job's own account can do: %w", JobVariable, err)
	}
	return j, nil
}

// Encode returns the content of the job's file.
func (j *Job) Encode() []byte {
	data, _ := json.Marshal(j) // All fields can be encoded.
	return data
}
