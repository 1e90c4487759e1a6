// Package zoocfg parses zoo.cfg, the configuration file of Apache ZooKeeper.
// This package is part of mw's implementation, and may change in any release.
//
//	cfg, err := zoocfg.Parse("zoo.cfg", text)
//	if err != nil {
//		return err // zoo.cfg:7: tickTime is "2s", must be a number of milliseconds
//	}
//	for _, w := range cfg.Warnings {
//		log.Print(w) // zoo.cfg:9: maxResponseCacheSize has no effect: replies are not cached
//	}
//
// The file uses the syntax of java.util.Properties, including comments, continuation lines and
// escapes. Every key in the ZooKeeper 3.9 Administrator's Guide is recognized, both by its name in
// the file and by the name of its Java system property, with or without the prefix "zookeeper.".
// [Config.LoadSASL] applies the settings from an installation's JVM flags: see jvm_flags.go.
//
// # Kinds of keys
//
//   - Supported keys set a field of [Config]. They include keys that only matter in an ensemble,
//     such as initLimit.
//   - Extension keys exist only in this server: linearizableReads, and the memory limits.
//   - Ignored keys produce a [Warning] that describes what the server does instead. There is no
//     warning if the value matches the server's behavior.
//   - Rejected keys produce an [Error], because ignoring them would make the server less secure
//     than the file specifies. Certificate revocation lists are an example.
//   - Unknown keys produce a warning.
//
// The tables are in keys_supported.go, sasl.go and keys_ignored.go.
//
// Parse does no I/O and never panics. Its memory use is proportional to the input.
package zoocfg
