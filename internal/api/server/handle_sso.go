package server

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"sync/atomic"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/policy/fieldsize"
	"github.com/mwqueue/mw/internal/security/sso"
	"github.com/mwqueue/mw/internal/sys/metrics"
)

// signIns counts a master's sign-ins.
type signIns struct {
	succeeded, refused, failed atomic.Int64
}

func (n *signIns) writeMetrics(p *metrics.Page) {
	p.Metric("mw_sign_ins_total", metrics.Counter, "Sign-ins with single sign-on, by outcome: succeeded, refused or failed.")
	p.Value(float64(n.succeeded.Load()), "outcome", "succeeded")
	p.Value(float64(n.refused.Load()), "outcome", "refused")
	p.Value(float64(n.failed.Load()), "outcome", "failed")
}

func (s *Server) sso() sso.Store { return sso.Store{Sessions: s.sessions, Log: s.cfg.Log} }

func (s *Server) routeSSO() {
	handle(s, api.GetSSO, withoutInput(s.sso().SSO))
	handle(s, api.SetSSO, func(c *call, ctx context.Context, in api.Body[sso.Settings]) (api.None, error) {
		if err := cmp.Or(fieldsize.Check(&in.Body), in.Body.Validate()); err != nil {
			return api.None{}, invalid(err)
		}
		err := c.sso().SetSSO(ctx, in.Body)
		if errors.Is(err, sso.ErrNoSecret) {
			err = invalid(sso.ErrNoSecret)
		}
		return acknowledge(err)
	})
	handle(s, api.DisableSSO, func(c *call, ctx context.Context, _ api.None) (api.None, error) {
		return acknowledge(c.sso().DisableSSO(ctx))
	})
	handle(s, api.GetSignIn, func(c *call, ctx context.Context, _ api.None) (api.SignInPage, error) {
		settings, err := c.sso().SSO(ctx)
		return api.SignInPage{URL: settings.RedirectURL}, err
	})
	handle(s, api.StartSignIn, (*call).startSignIn)
	handle(s, api.FinishSignIn, (*call).finishSignIn)
}

func (c *call) startSignIn(ctx context.Context, in api.Body[api.SignInStart]) (out api.SignInFlow, _ error) {
	err := c.signInStep(ctx, func(settings sso.Settings) (err error) {
		out.URL, out.Flow, err = c.openID.Start(ctx, settings, in.Body.Return)
		return err
	})
	return out, err
}

// finishSignIn writes to ZooKeeper only after the provider has vouched for the caller.
func (c *call) finishSignIn(ctx context.Context, in api.Body[api.SignInResponse]) (out api.SignedIn, _ error) {
	query, err := url.ParseQuery(in.Body.Query)
	if err != nil {
		return out, invalidf("invalid query: %v", err)
	}
	err = c.signInStep(ctx, func(settings sso.Settings) error {
		id, view, err := c.openID.Finish(ctx, settings, in.Body.Flow, query)
		if err != nil {
			return err
		}
		out.Return = view
		if out.Token, err = c.sso().SignIn(ctx, id); err == nil {
			c.signIns.succeeded.Add(1)
		}
		return err
	})
	return out, err
}

// signInStep calls a step with the current settings, and counts and logs its failure.
func (s *Server) signInStep(ctx context.Context, step func(sso.Settings) error) error {
	session, err := s.sessions.Session(ctx)
	if err != nil {
		return err
	}
	settings, err := sso.Read(ctx, session)
	if err == nil {
		err = step(settings)
	}
	switch {
	case err == nil, errors.Is(err, sso.ErrOff), ctx.Err() == context.Canceled:
	case errors.Is(err, sso.ErrRefused):
		s.signIns.refused.Add(1)
		s.cfg.Log.Info().Err(err).Msg("sign-in refused")
	default:
		s.signIns.failed.Add(1)
		s.cfg.Log.Warn().Err(err).Msg("sign-in failed")
	}
	return err
}
