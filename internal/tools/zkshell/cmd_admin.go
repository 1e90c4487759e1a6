package zkshell

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/zkserver/wire"
)

// configPath is the znode that lists the ensemble's members. It is not subject to the chroot.
const configPath = "/zookeeper/config"

func showConfig(ctx context.Context, inv *invocation) error {
	ctx, cancel := context.WithTimeout(ctx, inv.timeout)
	defer cancel()
	var r wire.GetDataResponse
	_, err := inv.c.Do(ctx, wire.OpGetData, &wire.PathWatchRequest{Path: configPath, Watch: inv.has("w")}, &r)
	if err != nil {
		return toKeeperError(err, configPath)
	}
	if inv.has("c") {
		fmt.Fprintln(inv.out, connectString(string(r.Data)))
	} else {
		io.WriteString(inv.out, formatData(r.Data))
	}
	inv.printStatIfRequested(r.Stat)
	return nil
}

// connectString returns a dynamic configuration's version, followed by its members' client
// addresses. A client address is the part after the semicolon in
// "server.1=host:2888:3888:participant;0.0.0.0:2181".
func connectString(config string) string {
	version := ""
	var servers []string
	for line := range strings.Lines(config) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		switch {
		case key == "version":
			version = value
		case strings.HasPrefix(key, "server."):
			if _, addr, ok := strings.Cut(value, ";"); ok {
				if !strings.Contains(addr, ":") {
					addr = "0.0.0.0:" + addr
				}
				servers = append(servers, addr)
			}
		}
	}
	return version + " " + strings.Join(servers, ",")
}

func reconfig(ctx context.Context, inv *invocation) error {
	q, err := inv.reconfigRequest()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, inv.timeout)
	defer cancel()
	data, s, err := inv.c.Reconfig(ctx, q)
	if err != nil {
		return toKeeperError(err, "")
	}
	fmt.Fprintf(inv.out, "Committed new configuration:\n%s", formatData(data))
	inv.printStatIfRequested(s)
	return nil
}

// reconfigRequest builds a request from the options of the reconfig command.
func (inv *invocation) reconfigRequest() (q wire.ReconfigRequest, err error) {
	whole := inv.has("file") || inv.has("members")
	if !whole && !inv.has("add") && !inv.has("remove") {
		return q, inv.cmd.usageError()
	}
	q.CurConfigID = -1
	if inv.has("v") {
		if q.CurConfigID, err = strconv.ParseInt(inv.values["v"], 16, 64); err != nil {
			return q, failf("-v must be followed by a long (configuration version)")
		}
	}
	if whole && (inv.has("add") || inv.has("remove")) {
		return q, failf("Can't use -file or -members together with -add or -remove (mixing incremental and non-incremental modes is not allowed)")
	}
	if inv.has("file") && inv.has("members") {
		return q, failf("Can't use -file and -members together (conflicting non-incremental modes)")
	}
	text := func(name string) []byte {
		if !inv.has(name) {
			return nil
		}
		return []byte(strings.ToLower(inv.values[name]))
	}
	q.JoiningServers, q.LeavingServers, q.NewMembers = text("add"), text("remove"), text("members")
	if inv.has("file") {
		q.NewMembers, err = inv.membersFile(inv.values["file"])
	}
	return q, err
}

// membersFile returns the "server", "group" and "weight" lines of a dynamic configuration file.
func (inv *invocation) membersFile(name string) ([]byte, error) {
	data, err := inv.cfg.ReadFile(name)
	if err != nil {
		return nil, failf("Error processing %s%s (%s)", name, name, javaReason(err))
	}
	var members []string
	for line := range strings.Lines(string(data)) {
		line = strings.TrimSpace(line)
		for _, key := range []string{"server.", "group.", "weight."} {
			if strings.HasPrefix(line, key) {
				members = append(members, line)
			}
		}
	}
	return []byte(strings.Join(members, "\n")), nil
}

// javaReason returns the last part of a file error, capitalized as in Java's messages.
func javaReason(err error) string {
	text := err.Error()
	text = text[strings.LastIndexByte(text, ':')+1:]
	text = strings.TrimSpace(text)
	if text == "" {
		return text
	}
	return strings.ToUpper(text[:1]) + text[1:]
}

func version(_ context.Context, inv *invocation) error {
	if len(inv.args) > 1 {
		return inv.cmd.usageError()
	}
	fmt.Fprintf(inv.out, "ZooKeeper CLI version: %s\n", inv.cfg.Version)
	return nil
}

func closeSession(_ context.Context, inv *invocation) error { return inv.c.Close() }
