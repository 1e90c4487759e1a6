// Package reference runs Apache ZooKeeper from its Debian package, as the reference implementation
// for compatibility tests. This package is part of mw's implementation, and may change in any release.
//
//	reference.Need(t) // installs ZooKeeper with apt-get if it is missing
//	ref := reference.Start(t)
//	conn, err := net.Dial("tcp", ref.Addr())
//
// To start an ensemble of three and kill its leader:
//
//	ref := reference.StartEnsemble(t, 3)
//	ref.Leader(t).Kill()
//
// To start ZooKeeper 3.9.4 instead of Debian's 3.8.0:
//
//	reference.Interop(t)
//	ref := reference.Start(t, reference.Version39)
//
// These tests run only if MW_INTEROP is set, and are skipped otherwise.
package reference
