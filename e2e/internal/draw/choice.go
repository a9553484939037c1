package draw

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
)

// weights gives each choice its relative frequency.
type weights[T comparable] map[T]float64

// choose draws one dimension by weighted rendezvous hashing. Each choice has a random stream of its
// own, so a new dimension changes no seed, and a new choice changes only the seeds that draw it.
func choose[T comparable](seed uint, dimension string, choices weights[T]) (chosen T) {
	best := math.Inf(1)
	for choice, weight := range choices {
		if score := -math.Log(uniform(fmt.Appendln(nil, seed, dimension, choice))) / weight; score < best {
			chosen, best = choice, score
		}
	}
	return chosen
}

func chance(seed uint, dimension string, probability float64) bool {
	return choose(seed, dimension, weights[bool]{true: probability, false: 1 - probability})
}

// logUniform draws each order of magnitude between two bounds equally often, so that most seeds stay cheap.
func logUniform[T ~int | ~int64](seed uint, dimension string, least, most T) T {
	factor := math.Pow(float64(most)/float64(least), uniform(fmt.Appendln(nil, seed, dimension)))
	return T(math.Round(float64(least) * factor))
}

// uniform hashes a name to a number between 0 and 1.
func uniform(name []byte) float64 {
	hash := sha256.Sum256(name)
	return float64(binary.BigEndian.Uint64(hash[:])) / math.MaxUint64
}
