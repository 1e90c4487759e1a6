// Package integration tests package blobstore with a server, masters and a worker. It has only tests.
package integration
