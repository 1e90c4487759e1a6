package socket

import (
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestSend(t *testing.T) {
	tests := []struct {
		name     string
		reads    int // bytes that the server reads before it responds and closes
		response string
		nudge    time.Duration
		wantErr  error
		wantTook time.Duration
	}{
		{name: "response", reads: 4, response: "imok", nudge: time.Second},
		{name: "TLS port", reads: 5, nudge: time.Second, wantErr: io.EOF, wantTook: time.Second},
		{name: "TLS port without nudge", reads: 5, wantErr: os.ErrDeadlineExceeded, wantTook: time.Minute},
	}
	for _, tt := range tests {
		synctest.Test(t, func(t *testing.T) {
			client, server := net.Pipe()
			go func() {
				defer server.Close()
				if _, err := io.ReadFull(server, make([]byte, tt.reads)); err == nil && tt.response != "" {
					_, _ = io.WriteString(server, tt.response)
				}
			}()
			dial := func(context.Context, string, string) (net.Conn, error) { return client, nil }
			start := time.Now()
			got, err := FourLetterClient{Dial: dial, Timeout: time.Minute, Nudge: tt.nudge}.Send(t.Context(), "zk1:2181", "ruok")
			if took := time.Since(start); got != tt.response || !errors.Is(err, tt.wantErr) || took != tt.wantTook {
				t.Errorf("%s: got %q, %v after %v; want %q, %v after %v", tt.name, got, err, took, tt.response, tt.wantErr, tt.wantTook)
			}
		})
	}
}

func TestFields(t *testing.T) {
	got := FourLetterFields("Mode: leader\nzk_version\t3.8.0, built on: today\n\nno separator\nNode count: 5\r\n")
	want := map[string]string{"Mode": "leader", "zk_version": "3.8.0, built on: today", "Node count": "5"}
	if !maps.Equal(got, want) {
		t.Errorf("Fields = %q, want %q", got, want)
	}
}

func FuzzFields(f *testing.F) {
	f.Add("Mode: leader\nzk_uptime\t5\n")
	f.Fuzz(func(t *testing.T, response string) {
		for name, value := range FourLetterFields(response) {
			if !strings.Contains(response, name+"\t"+value) && !strings.Contains(response, name+": "+value) {
				t.Errorf("field %q = %q is not in the response", name, value)
			}
		}
	})
}
