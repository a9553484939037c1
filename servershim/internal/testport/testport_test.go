package testport

import "testing"

func TestPortIsNotGivenTwiceBeforeItIsUsed(t *testing.T) {
	start := taken.Load()
	port := Free(t)
	taken.Store(start) // Another process starts in the same block.
	if Free(t) == port {
		t.Errorf("port %s was given twice", port)
	}
}
