// Package integration tests package ops with a server, a master and workers. It has only tests.
package integration
