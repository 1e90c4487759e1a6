// Package socket extends package net for TCP: port ranges, the account of a local peer, raw reads and writes,
// and ZooKeeper's four-letter words.
package socket
