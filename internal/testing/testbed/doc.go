// Package testbed runs mw on several simulated hosts, as in production. It needs Linux and root, and
// only interop tests may use it.
//
//	bed := testbed.New(t, testbed.Config{})
//	h1 := bed.AddHost("h1")
//	server := h1.Start("mw server")
//	h1.Await("mw zk ls /")
//	h1.Silence()
//
// [NewCluster] returns a bed with a secured three-host cluster and logged-in users.
//
// [NewVM] returns a single machine with its own kernel, for tests of cgroups, the clock and power cuts.
//
// # Hosts
//
// A host has its own network, mount, PID, IPC and UTS namespaces. Its root file system is a
// copy-on-write view of the real one, with empty /home, /root, /run, /srv, /tmp and /var/lib
// directories. By default, hosts share no writable file, and have no cgroup file system. Each host has
// the mw binary in /usr/local/bin, the accounts alice and bob, and the system account mw.
// With [Config.Systemd], its init process is systemd.
//
// # Network
//
// The hosts are connected to a switch that has no uplink, and resolve each other's names. Each host's
// firewall drops connections to all ports except [Config.Ports].
//
// # Cleanup
//
// The disks are in memory, and the namespaces have no names. Everything disappears when the test ends,
// even if the test process is killed. Any number of beds can run concurrently.
package testbed
