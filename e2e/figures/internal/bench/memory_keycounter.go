package bench

import "bytes"

// tailSize has room for the error that ends a JSON stream.
const tailSize = 1024

// keyCounter counts the keys in responses that arrive in pieces, by a marker that each key has once.
type keyCounter struct {
	marker []byte
	count  int
	tail   []byte // the last bytes so far, up to tailSize
}

func (c *keyCounter) add(piece []byte) {
	// Neither side of the seam can hold a whole marker, so none is counted twice.
	reach := len(c.marker) - 1
	seam := append(lastBytes(c.tail, reach), piece[:min(reach, len(piece))]...)
	c.count += bytes.Count(seam, c.marker) + bytes.Count(piece, c.marker)
	c.tail = append(c.tail, lastBytes(piece, tailSize)...)
	c.tail = append(c.tail[:0], lastBytes(c.tail, tailSize)...)
}

func lastBytes(b []byte, n int) []byte { return b[max(0, len(b)-n):] }
