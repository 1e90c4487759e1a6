package journal

import "context"

// MayEmit reports whether the function may emit an item outside its steps. A halted function is only unwinding.
func (f *Function) MayEmit() bool { return f.check() == nil }

// BeforeWrites makes the run call a function before each of its writes. It must precede the run's first use.
func (r *Run) BeforeWrites(call func(context.Context)) { r.store = hookedStore{r.store, call} }

type hookedStore struct {
	Store
	before func(context.Context)
}

func (s hookedStore) Apply(ctx context.Context, r Request) (Reply, error) {
	s.before(ctx)
	return s.Store.Apply(ctx, r)
}
