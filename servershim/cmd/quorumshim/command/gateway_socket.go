package command

// The package activation cannot look at systemd's sockets without taking them over, which is left to [gateway.Run].

import (
	"os"
	"strconv"
)

// passedSockets returns the number of sockets that systemd has passed to this process.
func passedSockets() int {
	if os.Getenv("LISTEN_PID") != strconv.Itoa(os.Getpid()) {
		return 0
	}
	sockets, _ := strconv.Atoi(os.Getenv("LISTEN_FDS"))
	return sockets
}
