// Package suites runs third-party client libraries and their recipes against both mw's server and
// Apache ZooKeeper.
//
// Each program in testdata runs a list of checks and prints their results. Every check must pass
// on both servers. The client libraries from Debian are for ZooKeeper 3.8; the server is 3.9.4.
//
//	kazoo    Python: Debian's python3-kazoo
//	curator  Java: Debian's libcurator-recipes-java, and Apache's Java client
//	c        C: Debian's libzookeeper_mt
//	node     JavaScript: node-zookeeper-client from npm
//	gozk     Go: the test suite of github.com/go-zookeeper/zk
//
// The kazoo and C programs also run against a three-member ensemble in which one member is killed
// and restarted every few seconds. With -suites.churn=3, every program except gozk runs against
// such an ensemble three times, for both mw and Apache ZooKeeper.
//
// The gozk tests start their own servers through zkServer.sh, which is replaced by a script that
// runs mw. Running them on Apache ZooKeeper 3.8.0 takes two minutes, so those results are stored in
// testdata/gozk/reference.txt. Use -suites.gozk to record them again.
package suites
