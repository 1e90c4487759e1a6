// Package programs tests third-party applications that depend on ZooKeeper against mw's server,
// using the configurations in docs/reference/zookeeper.md.
//
//	patroni      a PostgreSQL cluster with leader election
//	clickhouse   a table replicated across two servers
//	prometheus   service discovery of self-registering targets
//	solr         a SolrCloud collection with two replicas
//
// The applications come from Debian and conda-forge. They must keep working while the ensemble's members
// are killed one by one. One test also migrates their data from Apache ZooKeeper to mw and back,
// with the commands from the manual.
package programs
