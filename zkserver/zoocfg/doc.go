// Package zoocfg parses zoo.cfg, the configuration file of Apache ZooKeeper.
// This package is part of mw's implementation, and may change in any release.
//
//	cfg, err := zoocfg.Parse("zoo.cfg", text)
//	if err != nil {
//		return err // zoo.cfg:7: tickTime is "2s", must be a number of milliseconds
//	}
//	for _, w := range cfg.Warnings {
//		log.Print(w) // zoo.cfg:9: tickTme is not known and has no effect: check its spelling
//	}
//
// The file uses the syntax of java.util.Properties, including comments, continuation lines and
// escapes. Every key in the ZooKeeper Administrator's Guide is recognized, both by its name in
// the file and by the name of its Java system property, with or without the prefix "zookeeper.":
// see keys_prefixed.go.
// [Config.LoadSASL] applies the settings from an installation's JVM flags: see jvm_flags.go.
//
// # Kinds of keys
//
//   - Supported keys set a field of [Config]: see keys_supported.go and sasl.go. A few exist only in
//     this server: linearizableReads, and the memory limits.
//   - Harmless keys have no effect, and no safety depends on them: see keys_harmless.go.
//   - Refused keys make [Config.Check] fail, because the server would otherwise drop a restriction:
//     see keys_refused.go.
//   - Unknown keys produce a [Warning]. Apache ZooKeeper ignores them too.
//
// Parse does no I/O and never panics. Its memory use is proportional to the input.
package zoocfg
