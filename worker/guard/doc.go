// Package guard is a process supervisor. It runs commands that must not outlive their owner, the
// process that requested them, however the owner exits. A worker uses one guard process for all its
// commands, and "mw lock" uses one for the command that holds the lock.
// This package is part of mw's implementation, and may change in any release.
//
//	l := guard.NewLauncher([]string{"/usr/bin/mw", "guard"}, log)
//	defer l.Close()
//	l.Extend(1, session.Lease(), slack) // repeat whenever the session is renewed
//	c, err := l.Start(ctx, guard.Request{Lease: 1, Path: "/bin/date", Argv: []string{"date"}, …})
//	…
//	end, cause := c.Wait(ctx, grace)
//
// # Processes
//
//	owner ──── requests ───► guard ──► command ──► the command's descendants
//	  │  ◄──── events ──────   │         command ──► …
//	  │                        │
//	  └──── pipe ──► sentinel ◄┘ also holds the pipe open
//
// Commands are children of the guard, each in its own process group. The guard is a subreaper (see
// prctl(2)), so it adopts descendants whose parents have exited. It matches such an orphan to its
// command by its cgroup if [Request].OwnsCgroup is set. Otherwise it uses a tag: the values of MW_WORKER
// and MW_FENCE in the orphan's environment. The sentinel is a third process that cleans up if the owner and
// the guard are both killed.
//
// # Leases
//
// Each command belongs to a lease, which is a number with a deadline. The owner keeps extending the
// deadline while it is entitled to run commands; a worker does so whenever ZooKeeper replies. When
// the deadline passes, the guard kills the lease's commands and their descendants, and starts no
// more commands under that lease. Deadlines use the boot-time clock, which keeps running while the
// machine is suspended.
//
// A command with a [Tolerance] outlives its lease by that time, unless its owner dies. An owner that
// executes a new program keeps its guard; see [Launcher.Save].
//
// # Background jobs
//
// A command with a [Request].JobWait ends with its last background job, or when that time is over. Until then it counts
// as running, so a stop or a shutdown interrupts it.
//
// # Stopping a command
//
// SIGTERM from the owner reaches the command's group, descendants and orphans. The command then ends
// with its last process instead of its first, or when the owner sends SIGKILL.
//
// A batch system or service manager signals every process, including the guard. If the owner is stopping
// too, the guard reports all commands as interrupted, whatever their exit codes. The signals arrive in any
// order, so the guard briefly delays the report of an exit that a signal may have caused.
//
// # Failure handling
//
//	event                 detection                  response
//	a command exits       the guard reaps it         the guard awaits its background jobs, kills the
//	                                                 remaining processes, then reports the exit
//	the owner is killed   its pipes close            the guard kills all commands, notifies the
//	                                                 sentinel and exits
//	the owner is stopped  the deadline passes        the guard kills all commands
//	the guard is killed   its pipes close            the kernel kills the commands; the owner kills the
//	                                                 guard's session and all processes with their tags
//	the guard is stopped  the last acknowledged      the owner kills the guard, as above
//	                      deadline passes
//	both are killed       the sentinel's pipe        the sentinel kills all processes that are tagged
//	                      closes                     with one of the worker's instances
//	all three are killed  a new worker starts in     the new worker calls KillInstances
//	                      the same directory
//
// # Guarantees
//
// A command and all its descendants are dead at the lease's deadline plus its tolerance, or slack later if the guard
// is unresponsive. If the owner extends the lease only while no successor can exist, its commands
// never overlap with a successor's.
//
// There are exceptions. Without OwnsCgroup, an orphan that has cleared its environment lives until no
// command is running or the lease expires, and it survives a SIGKILL of the guard if it has started its own
// session. A process that switched users through a setuid program can be killed only through its cgroup.
// If the owner and the guard are both stopped, nothing kills the commands. For platforms other than Linux, see
// process_syscalls_other.go.
//
// # Foreground commands
//
// The command of "mw lock" shares its owner's terminal, process group and environment.
// [StartForeground] therefore starts a different kind of guard, which uses the same protocol but
// kills by walking the process tree instead of by process group. It has no sentinel: if the owner
// and the guard are killed together, the command dies but its descendants survive.
//
// # Protocol
//
// The owner and the guard exchange frames over two pipes:
//
//	+----------+---------+-----------+
//	| size 4B  | kind 1B | payload   |
//	+----------+---------+-----------+
//
// size counts kind and payload. Integers are big-endian, except in the payloads of start and ended
// frames, which use varints and length-prefixed strings and lists.
//
//	owner → guard
//	  extend    L  lease 8B, deadline 8B    set the lease's deadline
//	  start     S  Request                  run a command
//	  signal    K  command 8B, signal 4B    signal the command; 0 means that the owner is stopping
//	  revoke    F  lease 8B                 end all leases up to this one and kill their commands
//	  tolerate  O  Tolerance                applies to the next start frame
//	  pause     P  number 8B                withhold all events; 0 ends the pause
//	  warn      T  nanoseconds 8B           foreground only: send SIGTERM this long before the deadline
//
//	owner → sentinel (the same program as the guard; this frame selects the role)
//	  sentinel  W  instance                 kill the instance's processes when the pipe closes; may be ""
//
//	guard → sentinel (only the owner's first guard, as a dead guard may have left processes)
//	  clean     N                           all processes that the guard started are dead
//
//	guard → owner
//	  ready     r                           the guard can start commands
//	  extended  l  lease 8B, deadline 8B    acknowledges extend
//	  started   s  command 8B, pid 4B       omitted for commands that exit within milliseconds;
//	                                        repeated with 0 if a command outlasts its first process
//	  interrupted  i  command 8B            a shutdown has begun; only if the owner asks for it
//	  ended     e  End                      also sent for commands that failed to start
//	  paused    p  number 8B                the last event before a pause
//	  revoked   f  lease 8B                 all commands up to this lease are dead
//
// The owner assigns increasing numbers to its commands and its leases.
//
// # Files
//
//	owner       supervisor_client.go, supervisor_connection.go, watchdog.go;
//	            lock_command_client.go for mw lock
//	guard       supervisor_main_loop.go, lease_expiry_kill.go, spawn.go, output_capture.go,
//	            output_quota.go, reap.go, grace_period.go, shutdown_detection.go,
//	            leftover_processes.go, cgroup_membership.go, oom_score.go;
//	            lock_command_supervisor.go and lock_command_signals.go for mw lock
//	sentinel    orphan_killer_process.go
//	shared      pipe_framing.go, pipe_message_encoding.go, kill_by_env_tag.go,
//	            process_syscalls_linux.go, process_syscalls_other.go
package guard
