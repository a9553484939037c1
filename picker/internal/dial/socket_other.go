//go:build !linux

package dial

import "net"

func readTCPState(net.Conn) (tcpState, bool) { return tcpState{}, false }
