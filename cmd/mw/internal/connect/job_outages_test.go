package connect

import (
	"context"
	"errors"
	"flag"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/launch/step"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

func TestConnectTimeoutInsideAJob(t *testing.T) {
	const usual = 4 * time.Second
	for name, tt := range map[string]struct {
		command, tolerance, setting string
		want                        time.Duration
	}{
		"outside a job":  {command: "scontrol", want: usual},
		"no tolerance":   {command: "srun", tolerance: "0s", want: usual},
		"tolerance":      {command: "scontrol", tolerance: "5m0s", want: 5*time.Minute + 40*time.Second},
		"user's timeout": {command: "scontrol", tolerance: "5m0s", setting: "1s", want: time.Second},
		"pilot worker":   {command: "worker", tolerance: "5m0s", want: usual},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(step.ToleranceVariable, tt.tolerance)
			t.Setenv("MW_CONNECT_TIMEOUT", tt.setting)
			c := cli.NewContext(cli.NewApp(), new(flag.FlagSet), nil)
			c.Command = &cli.Command{Name: tt.command}
			got, done, err := startConnecting(c, usual)
			done()
			if err != nil || got != tt.want {
				t.Errorf("got %v, %v; want %v", got, err, tt.want)
			}
		})
	}
}

// An outageQueue has one task, whose worker is disconnected until a given time.
type outageQueue struct {
	ops.Queue
	returns          time.Time
	isArray, refuses bool
}

func (q outageQueue) Describe(context.Context, task.ID, ops.Lookups) (d ops.Details, err error) {
	d.Disconnected = time.Now().Before(q.returns)
	if q.isArray {
		d.Spec.Array = new(task.Array)
	}
	return d, nil
}

func (q outageQueue) Signal(context.Context, task.ID, ops.SignalRequest) (int, error) {
	if q.refuses || time.Now().Before(q.returns) {
		return 0, records.ErrSignalRefused
	}
	return 1, nil
}

func TestSignalInsideAJobWaitsForTheWorker(t *testing.T) {
	for name, tt := range map[string]struct {
		tolerance string
		outage    time.Duration
		elements  []string
		refuses   bool
		wantErr   error
		wantWait  time.Duration
	}{
		"worker returns":   {tolerance: "5m", outage: time.Minute, wantWait: time.Minute},
		"one element":      {tolerance: "5m", outage: time.Minute, elements: []string{"3-3"}, wantWait: time.Minute},
		"several elements": {tolerance: "5m", outage: time.Minute, elements: []string{"3-4"}, wantErr: records.ErrSignalRefused},
		"outside a job":    {outage: time.Minute, wantErr: records.ErrSignalRefused},
		"other refusal":    {tolerance: "5m", refuses: true, wantErr: records.ErrSignalRefused},
		"tolerance ends":   {tolerance: "20s", outage: time.Hour, wantErr: records.ErrSignalRefused, wantWait: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(step.ToleranceVariable, tt.tolerance)
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				q := outageQueue{returns: began.Add(tt.outage), isArray: tt.elements != nil, refuses: tt.refuses}
				_, err := Signal(t.Context(), q, "task-0000000001", ops.SignalRequest{Elements: tt.elements})
				if waited := time.Since(began); !errors.Is(err, tt.wantErr) || waited != tt.wantWait {
					t.Errorf("got %v after %v, want %v after %v", err, waited, tt.wantErr, tt.wantWait)
				}
			})
		})
	}
}
