package socket

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"time"
)

// This file sends ZooKeeper's four-letter words, such as srvr and mntr, and parses the
// responses.

// maxResponse is the number of bytes after which a response is cut off.
const maxResponse = 1 << 20

// A FourLetterClient sends four-letter words, each over a new connection.
type FourLetterClient struct {
	// Dial opens a connection. Default: plain TCP.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	// Timeout bounds the whole exchange. It is required.
	Timeout time.Duration

	// Nudge, if set, is how long to wait for a response before sending one extra byte after the
	// four-letter word. A TLS-only port closes a plaintext connection only after it has read five
	// bytes, so the extra byte avoids waiting for the timeout.
	Nudge time.Duration
}

// Send sends a four-letter word to the server at addr and returns the response. It returns an error
// that wraps [io.EOF] if the server closes the connection without responding.
func (c FourLetterClient) Send(ctx context.Context, addr, word string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	if c.Dial == nil {
		c.Dial = new(net.Dialer).DialContext
	}
	nc, err := c.Dial(ctx, "tcp", addr)
	if err != nil {
		return "", err
	}
	defer nc.Close()
	deadline, _ := ctx.Deadline()
	_ = nc.SetDeadline(deadline) // fails only on a closed connection, where the write also fails
	defer context.AfterFunc(ctx, func() { _ = nc.SetDeadline(time.Now()) })()
	if _, err := io.WriteString(nc, word); err != nil {
		return "", err
	}
	if c.Nudge > 0 {
		defer time.AfterFunc(c.Nudge, func() { _, _ = io.WriteString(nc, "\n") }).Stop()
	}
	b, err := io.ReadAll(io.LimitReader(nc, maxResponse))
	switch {
	case len(b) == 0 && err == nil:
		err = fmt.Errorf("%s: %w", addr, io.EOF)
	case bytes.Contains(b, []byte(PeerExplanation)):
		return "", fmt.Errorf("%s: %w", addr, ErrPeerRefused)
	// The server responded, and closed the connection without reading the extra byte; see
	// Client.Nudge.
	case len(b) > 0 && errors.Is(err, syscall.ECONNRESET):
		err = nil
	}
	return string(b), err
}

// FourLetterFields parses a response into a map. It accepts the "name: value" lines of the "srvr" command and
// the tab-separated lines of the "mntr" command.
func FourLetterFields(response string) map[string]string {
	fields := make(map[string]string)
	for line := range strings.Lines(response) {
		line = strings.TrimSpace(line)
		if name, value, ok := strings.Cut(line, "\t"); ok {
			fields[name] = value
		} else if name, value, ok := strings.Cut(line, ": "); ok {
			fields[name] = value
		}
	}
	return fields
}
