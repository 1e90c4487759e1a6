package zkbench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/socket"
)

// ensembleSize is the number of servers in an ensemble.
const ensembleSize = 3

// An ensemble is a replicated group of three servers of the same kind.
type ensemble struct {
	kind    kind
	members []*server
}

// memberPorts holds the ports of one member.
type memberPorts struct{ client, peer, election string }

// ensembleKinds has one function for mw and one for Apache ZooKeeper. Each function returns the
// [kind] that launches the ensemble member with the given number. Members are numbered from 1.
var ensembleKinds = map[string]func(number int, ports []memberPorts) kind{ours.name: mwMember, apache.name: apacheMember}

func mwMember(number int, ports []memberPorts) kind {
	return kind{ours.name, func(s *server) *exec.Cmd {
		args := []string{"server", "--id", fmt.Sprint(number), "--data", filepath.Join(s.dir, "data"), "--listen", s.addr(), "--log-level", "info",
			"--set", "maxCnxns=20000", "--set", "maxClientCnxns=20000"}
		for i, p := range ports {
			args = append(args, "--member", fmt.Sprintf("%d=127.0.0.1:%s", i+1, p.peer))
		}
		return s.program(args...)
	}}
}

// apacheMember returns the [kind] that launches one member of an Apache ZooKeeper ensemble. It uses
// the tick time and limits from Debian's default zoo.cfg.
func apacheMember(number int, ports []memberPorts) kind {
	return kind{apache.name, func(s *server) *exec.Cmd {
		s.settings = []string{"tickTime=2000", "initLimit=10", "syncLimit=5", "4lw.commands.whitelist=srvr"}
		for i, p := range ports {
			s.settings = append(s.settings, fmt.Sprintf("server.%d=127.0.0.1:%s:%s", i+1, p.peer, p.election))
		}
		data := filepath.Join(s.dir, "data")
		_ = os.MkdirAll(data, 0o700) // a failure surfaces when the server starts
		_ = os.WriteFile(filepath.Join(data, "myid"), fmt.Append(nil, number), 0o600)
		return apache.start(s)
	}}
}

// startEnsemble starts three servers and waits until all of them respond.
func (b *bench) startEnsemble(ctx context.Context, of kind) (*ensemble, error) {
	ports := make([]memberPorts, ensembleSize)
	for i := range ports {
		for _, port := range []*string{&ports[i].client, &ports[i].peer, &ports[i].election} {
			var err error
			if *port, err = socket.FreePort(); err != nil {
				return nil, err
			}
		}
	}
	e := &ensemble{}
	g, starting := errgroup.WithContext(ctx)
	for i, p := range ports {
		k := ensembleKinds[of.name](i+1, ports)
		dir, err := os.MkdirTemp(b.cfg.Dir, fmt.Sprintf("zkbench-%s-%d-", k.name, i+1))
		if err != nil {
			return nil, errors.Join(err, e.remove())
		}
		s := &server{kind: k, cfg: b.cfg, dir: dir, port: p.client}
		e.kind, e.members = k, append(e.members, s)
		g.Go(func() error { _, err := s.start(starting); return err })
	}
	if err := g.Wait(); err != nil {
		return nil, errors.Join(err, e.remove())
	}
	return e, nil
}

func (e *ensemble) String() string { return e.kind.name }

func (e *ensemble) addrs() []string {
	var all []string
	for _, s := range e.members {
		all = append(all, s.addr())
	}
	return all
}

// usage returns the combined resource usage of all members.
func (e *ensemble) usage() (usage, error) {
	var sum usage
	for _, s := range e.members {
		u, err := s.usage()
		if err != nil {
			return sum, err
		}
		sum.cpu += u.cpu
		sum.resident += u.resident
	}
	return sum, nil
}

func (e *ensemble) remove() error { return removeAll(e.members) }

// roles waits until one member is the leader and all others are followers, and returns them.
func (e *ensemble) roles(ctx context.Context) (leader *server, followers []*server, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for ; ctx.Err() == nil; _ = async.Sleep(ctx, 20*time.Millisecond) {
		leader, followers = nil, nil
		for _, s := range e.members {
			switch mode(ctx, s.addr()) {
			case "leader":
				leader = s
			case "follower":
				followers = append(followers, s)
			}
		}
		if leader != nil && len(followers) == len(e.members)-1 {
			return leader, followers, nil
		}
	}
	return nil, nil, fmt.Errorf("%v has no leader with followers: %w", e, context.Cause(ctx))
}

// mode returns the mode that a server reports for the "srvr" command, or "" on failure.
func mode(ctx context.Context, addr string) string {
	text, _ := socket.FourLetterClient{Timeout: time.Second}.Send(ctx, addr, "srvr")
	return socket.FourLetterFields(text)["Mode"]
}

// The followers type is a [target] that sends requests only to an ensemble's followers.
type followers struct {
	*ensemble
	all []*server
}

func (f followers) addrs() []string { return (&ensemble{members: f.all}).addrs() }
