package zkshell

import (
	"context"
	"maps"
	"slices"
	"strings"
)

// A command is a shell command that needs a connection. Built-in commands such as "history" are
// handled by [Shell.runBuiltin].
type command struct {
	name, usage string
	opts        options
	minArgs     int // minimum number of arguments, including the command name

	// raw disables option parsing.
	raw bool

	// deprecatedUsage is the command's syntax in older zkCli versions, which took a watch flag or a
	// znode version after the path.
	deprecatedUsage string

	run func(ctx context.Context, inv *invocation) error
}

func flag(name, about string) option  { return option{name: name, description: about} }
func value(name, about string) option { return option{name: name, description: about, hasValue: true} }

func flags(all ...option) options { return options{all: all} }

// commands lists the commands of zkCli 3.8. It must stay sorted by name for findCommand.
var commands = []command{
	{name: "addWatch", usage: "[-m mode] path # optional mode is one of [PERSISTENT, PERSISTENT_RECURSIVE] - default is PERSISTENT_RECURSIVE",
		opts: flags(value("m", "")), run: addWatch},
	{name: "addauth", usage: "scheme auth", minArgs: 2, run: addAuth},
	{name: "close", raw: true, run: closeSession},
	{name: "config", usage: "[-c] [-w] [-s]", run: showConfig,
		opts: flags(flag("s", "stats"), flag("w", "watch"), flag("c", "client connection string"))},
	{name: "create", usage: "[-s] [-e] [-c] [-t ttl] path [data] [acl]", minArgs: 2, run: create,
		opts: flags(flag("e", "ephemeral"), flag("s", "sequential"), flag("c", "container"), value("t", "ttl"))},
	{name: "delete", usage: "[-v version] path", minArgs: 2, deprecatedUsage: "path [version]", run: deleteOne, opts: flags(value("v", "version"))},
	{name: "deleteall", usage: "path [-b batch size]", minArgs: 2, run: deleteAll, opts: flags(value("b", "batch size"))},
	{name: "delquota", usage: "[-n|-b|-N|-B] path", minArgs: 2, run: delQuota, opts: options{oneOf: true, all: quotaFlags(false)}},
	{name: "get", usage: "[-s] [-w] path", minArgs: 2, deprecatedUsage: "path [watch]", run: get, opts: flags(flag("s", "stats"), flag("w", "watch"))},
	{name: "getAcl", usage: "[-s] path", minArgs: 2, run: getACL, opts: flags(flag("s", "stats"))},
	{name: "getAllChildrenNumber", usage: "path", minArgs: 2, run: allChildrenNumber},
	{name: "getEphemerals", usage: "path", run: ephemerals},
	{name: "listquota", usage: "path", minArgs: 2, run: listQuota},
	{name: "ls", usage: "[-s] [-w] [-R] path", minArgs: 2, deprecatedUsage: "path [watch]", run: list,
		opts: flags(flag("?", "help"), flag("R", "recurse"), flag("s", "stat"), flag("w", "watch"))},
	{name: "reconfig", usage: "[-s] [-v version] [[-file path] | [-members serverID=host:port1:port2;port3[,...]*]] | [-add serverId=host:port1:port2;port3[,...]]* [-remove serverId[,...]*]",
		run: reconfig, opts: flags(flag("s", "stats"), value("v", ""), value("file", ""), value("members", ""), value("add", ""), value("remove", ""))},
	{name: "removewatches", usage: "path [-c|-d|-a] [-l]", minArgs: 2, run: removeWatches,
		opts: flags(flag("c", ""), flag("d", ""), flag("p", ""), flag("r", ""), flag("a", ""), flag("l", ""))},
	{name: "set", usage: "[-s] [-v version] path data", minArgs: 3, run: set, opts: flags(flag("s", "stats"), value("v", "version"))},
	{name: "setAcl", usage: "[-s] [-v version] [-R] path acl", minArgs: 3, run: setACL,
		opts: flags(flag("s", "stats"), value("v", "version"), flag("R", "recursive"))},
	{name: "setquota", usage: "-n|-b|-N|-B val path", minArgs: 2, run: setQuota, opts: options{oneOf: true, required: true, all: quotaFlags(true)}},
	{name: "stat", usage: "[-w] path", minArgs: 2, deprecatedUsage: "path [watch]", run: stat, opts: flags(flag("w", "watch"))},
	{name: "sync", usage: "path", minArgs: 2, run: syncPath},
	{name: "version", run: version},
	{name: "whoami", raw: true, run: whoAmI},
}

// aliases maps the command names of older zkCli versions to their replacements.
var aliases = map[string]string{"rmr": "deleteall"}

// builtinUsage maps each built-in command to its argument syntax.
var builtinUsage = map[string]string{"connect": "host:port", "history": "", "printwatches": "on|off", "quit": "", "redo": "cmdno"}

// findCommand looks up a command by name.
func findCommand(name string) (command, bool) {
	i, ok := slices.BinarySearchFunc(commands, name, func(c command, name string) int { return strings.Compare(c.name, name) })
	if !ok {
		return command{}, false
	}
	return commands[i], true
}

// commandNames returns the sorted names of all commands, including built-in commands.
func commandNames() []string {
	all := slices.AppendSeq([]string{"help"}, maps.Keys(builtinUsage))
	for _, c := range commands {
		all = append(all, c.name)
	}
	slices.Sort(all)
	return all
}

// Usage returns the list of commands that zkCli prints for an unknown command.
func Usage() string {
	lines := make([]string, 0, len(commands)+len(builtinUsage))
	for _, c := range commands {
		lines = append(lines, "\t"+c.name+" "+c.usage+"\n")
	}
	for name, usage := range builtinUsage {
		lines = append(lines, "\t"+name+" "+usage+"\n")
	}
	slices.Sort(lines)
	return "ZooKeeper -server host:port -client-configuration properties-file cmd args\n" + strings.Join(lines, "")
}

func (c command) usageError() error { return failf("%s %s", c.name, c.usage) }
