//go:build race

package wal_test

// damageStride is the distance between the offsets that tests corrupt. The race detector makes
// recovery ten times slower, and would find nothing more by testing every byte.
const damageStride = 11
