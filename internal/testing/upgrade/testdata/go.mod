// This file excludes the recordings from mw's module, so that "go get" does not download them or their private keys.
module github.com/mwqueue/mw/compat/testdata
