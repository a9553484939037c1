package command

// The package activation cannot look at systemd's sockets without taking them over, which is left to [gateway.Run].

import (
	"net"
	"os"
	"strconv"
	"syscall"
)

// firstPassedDescriptor is SD_LISTEN_FDS_START of systemd's protocol for socket activation.
const firstPassedDescriptor = 3

// passedSockets returns the number of sockets that systemd has passed to this process.
func passedSockets() int {
	if os.Getenv("LISTEN_PID") != strconv.Itoa(os.Getpid()) {
		return 0
	}
	sockets, _ := strconv.Atoi(os.Getenv("LISTEN_FDS"))
	return sockets
}

// firstPassedAddress returns nil unless the first of systemd's sockets has an IP address.
func firstPassedAddress() *net.TCPAddr {
	bound, _ := syscall.Getsockname(firstPassedDescriptor)
	switch bound := bound.(type) {
	case *syscall.SockaddrInet4:
		return &net.TCPAddr{IP: bound.Addr[:], Port: bound.Port}
	case *syscall.SockaddrInet6:
		return &net.TCPAddr{IP: bound.Addr[:], Port: bound.Port}
	}
	return nil
}
