//go:build !race

package simulation

// race: the race detector is on.
const race = false
