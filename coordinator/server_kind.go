package coordinator

import "context"

// WrapsSequence reports whether the server's sequence counters are known to wrap from 2147483647 to
// -2147483648. That holds for mw's server, which is recognized by its protocol extensions. On Apache
// ZooKeeper 3.6 and later, a counter stays at 2147483647.
func (s *Session) WrapsSequence(ctx context.Context) (bool, error) {
	return s.reader.wrapsSequence(ctx)
}

func (rd *reader) wrapsSequence(ctx context.Context) (bool, error) {
	for {
		if wraps, ok := rd.tr.dialer.KeepsAwaits(ctx); ok {
			return wraps, nil
		}
		if _, err := rd.readOne(ctx, ReadExists("/")).exists(); err != nil { // waits for a connection
			return false, err
		}
	}
}
