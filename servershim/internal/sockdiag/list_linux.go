package sockdiag

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"time"
	"unsafe"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// The layout of struct inet_diag_msg and struct tcp_info: see sock_diag(7).
const (
	socketIDOffset   = 4
	socketIDSize     = 48
	remoteOffset     = 24
	writeQueueOffset = 60
	messageSize      = 72
	lastAckOffset    = int(unsafe.Offsetof(unix.TCPInfo{}.Last_ack_recv))
)

// List returns the connections that match each filter. The kernel does the filtering, so a
// member's client connections add little to the cost.
func List(filters ...Ports) ([]Conn, error) {
	var all []Conn
	for _, ports := range filters {
		id := make([]byte, socketIDSize)
		binary.BigEndian.PutUint16(id, ports.Local)
		binary.BigEndian.PutUint16(id[2:], ports.Remote)
		for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
			messages, err := execute(nl.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP, family, id)
			if err != nil {
				return nil, fmt.Errorf("list TCP connections: %w", err)
			}
			for _, message := range messages {
				conn, err := parse(family, message)
				if err != nil {
					return nil, err
				}
				all = append(all, conn)
			}
		}
	}
	return all, nil
}

// parse reads a struct inet_diag_msg and the attributes that follow it.
func parse(family byte, message []byte) (Conn, error) {
	if len(message) < messageSize {
		return Conn{}, fmt.Errorf("the kernel describes a connection in %d bytes, want at least %d", len(message), messageSize)
	}
	attributes, err := nl.ParseRouteAttr(message[messageSize:])
	if err != nil {
		return Conn{}, err
	}
	conn := Conn{
		Host:    netip.AddrFrom16([16]byte(message[remoteOffset:])).Unmap(),
		Pending: binary.NativeEndian.Uint32(message[writeQueueOffset:]) > 0,
		Reset: func() error {
			_, err := execute(nl.SOCK_DESTROY, unix.NLM_F_ACK, family, message[socketIDOffset:][:socketIDSize])
			return err
		},
	}
	if family == unix.AF_INET {
		conn.Host = netip.AddrFrom4([4]byte(message[remoteOffset:]))
	}
	for _, a := range attributes {
		if a.Attr.Type == netlink.INET_DIAG_INFO && len(a.Value) >= lastAckOffset+4 {
			conn.Silent = time.Duration(binary.NativeEndian.Uint32(a.Value[lastAckOffset:])) * time.Millisecond
		}
	}
	return conn, nil
}

// execute sends a struct inet_diag_req_v2. It selects established connections only, because
// kernels before 6.12 leak a connection that is reset while it closes.
func execute(command, flags int, family byte, socketID []byte) ([][]byte, error) {
	body := []byte{family, unix.IPPROTO_TCP, 1 << (netlink.INET_DIAG_INFO - 1), 0}
	body = binary.NativeEndian.AppendUint32(body, 1<<unix.BPF_TCP_ESTABLISHED)
	request := nl.NewNetlinkRequest(command, flags)
	request.AddRawData(append(body, socketID...))
	return request.Execute(unix.NETLINK_INET_DIAG, 0)
}
