package socket

import (
	"errors"
	"io/fs"
	"os"
)

// searchTCPTables looks for the owner of a socket in /proc. It is slow, because the kernel lists all sockets.
func searchTCPTables(find func([]tcpRow) (int, error)) (uid int, err error) {
	for range 3 { // The kernel can skip a row if another socket closes during the read.
		var rows []tcpRow
		if rows, err = readTCPTables(); err != nil {
			return 0, err
		}
		if uid, err = find(rows); err == nil {
			break
		}
	}
	return uid, err
}

// readTCPTables reads below /proc/self, because systemd's ProcSubset= hides /proc/net.
func readTCPTables() ([]tcpRow, error) {
	v4, err := readTCPTable("/proc/self/net/tcp")
	if err != nil {
		return nil, err
	}
	v6, err := readTCPTable("/proc/self/net/tcp6")
	if errors.Is(err, fs.ErrNotExist) { // The kernel lacks IPv6.
		return v4, nil
	}
	return append(v4, v6...), err
}

func readTCPTable(path string) ([]tcpRow, error) {
	table, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return parseTCPTable(string(table))
}
