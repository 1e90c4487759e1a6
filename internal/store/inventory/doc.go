// Package inventory stores what a cluster consists of: its hosts, the lasting state of its workers, the addresses
// of its HTTP API, and the Unix accounts of its owners. It also checks the release of the cluster's master.
package inventory
