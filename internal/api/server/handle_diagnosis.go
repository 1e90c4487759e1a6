package server

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops/dashboard"
	"github.com/mwqueue/mw/internal/ops/doctor"
	"github.com/mwqueue/mw/internal/security/auth"
)

// These lists name the checks of "mw doctor" that the API offers. The remaining checks concern a
// machine's own connections to the servers.
var (
	viewerChecks = strings.Fields(`server queue master workers hosts store uploads pools health failing hooks webhooks counter
		space names reach standby failover deaths versions memory needs backlog garbage paused drained schedules`)
	adminChecks = strings.Fields("keys expiry tokens sso secrets disk run-as isolation clocks files processes alike")
)

const diagnosisTimeout = 10 * time.Second

func (s *Server) routeDiagnosis() {
	running := make(chan struct{}, 1) // a diagnosis opens sessions and queries every worker
	handle(s, api.Call[api.None, dashboard.Diagnosis](api.Diagnose), func(c *call, ctx context.Context, _ api.None) (dashboard.Diagnosis, error) {
		select {
		case running <- struct{}{}:
			defer func() { <-running }()
		case <-ctx.Done():
			return dashboard.Diagnosis{}, context.Cause(ctx)
		}
		report, err := s.diagnose(ctx)
		return diagnosisFor(c.grant.Role, report), err
	})
}

func (s *Server) diagnose(ctx context.Context) (doctor.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, diagnosisTimeout)
	defer cancel()
	servers, err := s.queue.Servers(ctx)
	if err != nil {
		return doctor.Report{}, err
	}
	cfg := doctor.Config{Coordinator: s.cfg.Coordinator}
	for _, server := range servers {
		one := doctor.Server{Addr: server.Server, Mode: server.State}
		if server.Error != "" {
			one.Err = errors.New(server.Error)
		}
		cfg.Servers = append(cfg.Servers, one)
	}
	return doctor.Examine(doctor.Look(ctx, cfg)), nil
}

// diagnosisFor lists the checks that a role may not see as unknown, whatever their result.
func diagnosisFor(role auth.Role, r doctor.Report) dashboard.Diagnosis {
	hidden := func(name string) bool {
		return !slices.Contains(viewerChecks, name) && (role != auth.Admin || !slices.Contains(adminChecks, name))
	}
	return dashboard.NewDiagnosis(doctor.Report{
		Findings: slices.DeleteFunc(r.Findings, func(f doctor.Finding) bool { return hidden(f.Check) }),
		Good:     slices.DeleteFunc(r.Good, func(c doctor.Check) bool { return hidden(c.Name) }),
		Unknown: slices.DeleteFunc(doctor.Checks(), func(c doctor.Check) bool {
			return !hidden(c.Name) && !slices.Contains(r.Unknown, c)
		}),
	})
}
