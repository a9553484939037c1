//go:build !linux

package cluster

func awaitStop(int) {} // Only Linux shows the state of each thread.
