package enroll

import "testing"

func TestReserveOnAHost(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		reserve      Reserve
		role         Role
		memory, want int64
	}{
		{Reserve{}, Server, 8000 * mib, 0},
		{Reserve{Bytes: 6000 * mib}, Worker, 8000 * mib, 6000 * mib},
		{Reserve{Bytes: 8000 * mib}, Worker, 8000 * mib, 672 * mib},
		{Reserve{Auto: true}, Worker, 8000 * mib, 672 * mib},
		{Reserve{Auto: true}, Server, 8000 * mib, 1184 * mib},
		{Reserve{Auto: true}, Server, 1000 * mib, 500 * mib},
		{Reserve{Auto: true}, Worker, 0, 0},
	} {
		if got := c.reserve.On(c.role, c.memory); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestRenewalDeliversANewReserve(t *testing.T) {
	inVirtualTime(t, func(f fixture) {
		ctx, q := f.t.Context(), f.joinWorker("w1", false)
		q.Revision = must(f.renew(ctx, q)).Revision
		for _, want := range []Reserve{{Auto: true}, {Bytes: 1 << 30}, {}} {
			if !must(f.SetReserve(ctx, want)) || must(f.SetReserve(ctx, want)) {
				f.t.Errorf("only the first call with %v must report a change", want)
			}
			g := must(f.renew(ctx, q))
			if g.Revision == "" || g.Reserve != want {
				f.t.Errorf("got the revision %q and the reserve %v, want %v", g.Revision, g.Reserve, want)
			}
			q.Revision = g.Revision
		}
	})
}
