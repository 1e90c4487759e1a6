// Package container runs a task's command in a container, with Podman, Docker or Apptainer.
//
//	runtime, err := container.Find("auto", guardArgv, otherUsers, dir)
//	c, err := runtime.Prepare(container.Options{…})
//	defer c.Close()
//	// run c.Argv with the environment c.Env and the stdin c.Stdin, and wait for it
//	report, state := c.Finish(exitCode)
//
// # Processes
//
//	worker ──► guard ──► client ··► init ──► command
//	   ▲                              │
//	   └──────── Unix socket ─────────┘
//
// The client is the runtime's program, such as "podman run". The container is not the client's
// descendant, so killing the client does not kill the container. The container's first process is
// therefore mw's own executable, called init; see [RunInit].
//
// # Guarantees
//
//   - The task's command and variables reach init through the socket. They never appear in the
//     client's arguments or environment, or in the runtime's records. A task can thus neither
//     reconfigure the runtime nor leak a secret through it.
//   - Init kills the command when the worker or the client dies. It detects the worker's death by
//     the end of the socket. The client's stdin is a FIFO, which loses its last reader when the
//     client dies.
//   - A janitor process deletes the stopped containers of a worker that was killed. If the janitor
//     is killed too, the next worker deletes them.
//   - The client runs as the task's Unix account, so a container has only that account's rights.
//     Docker's daemon runs as root, so [Find] refuses Docker if commands run as other users.
//   - In Docker, init starts as root to add the worker's account to the image. It switches to that
//     account before it receives the command.
package container
