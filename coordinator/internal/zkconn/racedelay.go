//go:build !race

package zkconn

// RaceDelay is zero without the race detector; see racedelay_race.go.
const RaceDelay = 0
