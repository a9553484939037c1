package dial

import (
	"net"
	"syscall"
	"time"
)

// tcpKeepAlive finds a dropped idle connection within 15 s, also without HTTP/2 keepalive.
var tcpKeepAlive = net.KeepAliveConfig{Enable: true, Idle: 10 * time.Second, Interval: time.Second, Count: 4}

// Protect sets the socket options of a data connection, as far as it has them. It must run after
// gRPC has replaced TCP_USER_TIMEOUT with its keepalive timeout.
func Protect(conn net.Conn) {
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetKeepAliveConfig(tcpKeepAlive)
	}
	if c, ok := conn.(syscall.Conn); ok {
		if socket, err := c.SyscallConn(); err == nil {
			_ = limitUserTimeout(socket)
		}
	}
}
