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
		hash := sha256.Sum256(fmt.Appendln(nil, seed, dimension, choice))
		uniform := float64(binary.BigEndian.Uint64(hash[:])) / math.MaxUint64
		if score := -math.Log(uniform) / weight; score < best {
			chosen, best = choice, score
		}
	}
	return chosen
}

func chance(seed uint, dimension string, probability float64) bool {
	return choose(seed, dimension, weights[bool]{true: probability, false: 1 - probability})
}
