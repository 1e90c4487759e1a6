//go:build !race

package wal_test

// damageStride is the distance between the offsets that tests corrupt.
const damageStride = 1
