// Package step starts the processes of a job step on the nodes of a running task. A step is what
// one call of srun runs, and a rank is one of its processes.
//
//	job, err := step.ReadJob()
//	run, err := step.Start(ctx, job.Key, targets, os.Stdin)
//	for event := range run.Events { … }
//
// # Processes
//
//	first node    worker ──► guard ──► script ──► srun ──► ranks
//	                                               │ TLS
//	other nodes   worker ──► guard ─────────────► agent ──► ranks
//
// On the other nodes, the agent is the task's command; see [RunAgent]. Its ranks therefore have the
// task's Unix account, memory limit, GPUs and container, and they die with the attempt. An
// interactive task is an agent too, and its launcher is the submitter. For a step from outside the job,
// the first worker starts a guest agent, which runs srun for its launcher; see [GuestEnv].
//
// # Security
//
// The launcher and the agent each accept only one public key. Both keys are generated for one
// attempt. The launcher's private key is in the [Job] file, which only the task's account can read.
//
// # Protocol
//
// Each connection carries one step, as frames:
//
//	+---------+---------+---------+---------+
//	| kind 1B | rank 4B | size 4B | payload |
//	+---------+---------+---------+---------+
//
// The launcher sends a [Request], and then stdin, signals and window sizes. The node sends output,
// the exit of each rank, and a final frame. The node acknowledges each piece of stdin, so a rank
// that does not read cannot delay a signal. If the connection ends early, the node kills the ranks.
//
// For MPI programs, the node also relays each rank's PMI requests to the launcher, and the replies back.
package step
