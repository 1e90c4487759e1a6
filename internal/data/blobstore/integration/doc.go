// Package integration tests package blobstore and its spool with a server, masters and a worker. It has only tests.
package integration
