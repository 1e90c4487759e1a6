package zkserver

import (
	"bytes"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/operators"
)

func TestMaxConnsRespectsFileLimit(t *testing.T) {
	tests := []struct{ limit, want, perAddr int }{{20_000, 10_000, 5000}, {1024, 924, 924}, {50, 1, 1}}
	for _, tt := range tests {
		var log bytes.Buffer
		cfg, err := Config{Dir: "x", Log: zerolog.New(&log)}.withDefaults()
		if err != nil {
			t.Fatal(err)
		}
		cfg = cfg.limitConnsToFiles(tt.limit)
		if cfg.MaxConns != tt.want || cfg.MaxConnsPerAddr != tt.perAddr {
			t.Errorf("with %d files: %d connections, %d of an address; want %d, %d",
				tt.limit, cfg.MaxConns, cfg.MaxConnsPerAddr, tt.want, tt.perAddr)
		}
		if warned := strings.Contains(log.String(), "open files"); warned != (tt.want != 10_000) {
			t.Errorf("with %d files: log is %q", tt.limit, log.String())
		}
	}
}

func TestFileLimitReservesAdminConnections(t *testing.T) {
	cfg, err := Config{Dir: "x", Control: true, Operators: operators.Config{Admin: ":1", Metrics: ":2"}}.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	if got, want := cfg.limitConnsToFiles(1024).MaxConns, 1024-filesReserved-cfg.Operators.MaxFiles()-operators.MaxControlConns; got != want {
		t.Errorf("%d connections, want %d", got, want)
	}
}
