package host

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/task"
)

// RunningServers returns the servers that accept a connection and have a certificate from the cluster's authority.
func RunningServers(ctx context.Context, c enroll.Cluster, servers []enroll.Member) (running []enroll.Member, err error) {
	text, err := c.Issue(task.RoleServer, "restore", nil)
	if err != nil {
		return nil, err
	}
	file, err := access.Parse("the restored authority", text)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	isRunning := make([]bool, len(servers))
	var wg sync.WaitGroup
	for i, m := range servers {
		wg.Go(func() {
			dialer := tls.Dialer{Config: file.TLS()}
			if conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(m.Address, enroll.ClientPort)); err == nil {
				isRunning[i] = true
				conn.Close()
			}
		})
	}
	wg.Wait()
	for i, m := range servers {
		if isRunning[i] {
			running = append(running, m)
		}
	}
	return running, nil
}

// ReplaceServerData calls write to create a new data directory, and then puts that directory in place of the server's
// directory. It returns the path under which the earlier data is kept, or "" if there was none.
func (h *Host) ReplaceServerData(write func(dir string) error) (kept string, err error) {
	dir := h.Path("server")
	if target, err := filepath.EvalSymlinks(dir); err == nil {
		dir = target // Stay on the disk that the operator has chosen.
	}
	staged := dir + ".restoring"
	if err := os.RemoveAll(staged); err != nil { // from an interrupted call
		return "", err
	}
	if err := write(staged); err != nil {
		return "", err
	}
	if kept, err = setAside(dir, "before"); err != nil {
		return "", errors.Join(err, os.RemoveAll(staged))
	}
	if err := os.Rename(staged, dir); err != nil {
		return kept, err
	}
	return kept, filetree.SyncDir(filepath.Dir(dir))
}
