// Package zkshell implements a ZooKeeper command-line shell. It executes lines such as "create -s
// /a/b- data" and prints exactly what zkCli.sh of Apache ZooKeeper 3.8 prints, so that existing
// scripts and documentation keep working.
//
//	sh := zkshell.New(zkshell.Config{Servers: "127.0.0.1:2181", Resolve: resolve, Out: os.Stdout, Err: os.Stderr})
//	defer sh.Close()
//	if err := sh.Connect(ctx); err != nil { … }
//	code := sh.Do(ctx, []string{"ls", "/"})  // one command
//	code, err := sh.Script(ctx, os.Stdin)    // one command per line
//	code, err := sh.Interact(ctx, terminal)  // line editing, history and completion
//
// # How a line is executed
//
//	line ──Split──> words ──options.parse──> options and arguments ──command.run──> output
//
// Only command.run does I/O. Option parsing imitates Apache Commons CLI, including its error
// messages. A command sends its requests through the invocation type, which validates paths and
// converts result codes to zkCli's messages.
//
// # Deliberate differences from zkCli.sh 3.8.0
//
//   - Input that crashes zkCli.sh with a Java stack trace, such as a non-numeric version or an
//     invalid addWatch path, prints an error, and the shell continues.
//   - A line without any word, such as a single quote character, is an error. zkCli.sh repeats the
//     previous line.
//   - "help" lists the commands and succeeds. "rmr" runs deleteall and prints a warning.
//   - "Created …" is printed to stdout, like every other result.
//   - Without a terminal there is no banner, and connection events go to stderr. Stdout contains
//     only results and watch events.
//   - removewatches accepts -p (persistent) and -r (recursive), as in zkCli.sh 3.9.
//   - addauth waits for the server's reply.
//   - The session is closed when the shell exits, instead of being left to expire.
//
// Source: zkCli.sh from Debian's zookeeper 3.8.0, compared command by command.
package zkshell
