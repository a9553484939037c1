package sockowner

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"
)

var errNotOpen = errors.New("no process in this network namespace has the other end of the connection open")

// socketID is struct inet_diag_sockid of sock_diag(7). Its ports and addresses are in network byte order.
type socketID struct {
	SourcePort, DestinationPort [2]byte
	Source, Destination         [16]byte
	Interface                   uint32
	Cookie                      [2]uint32
}

// anyCookie selects a socket by its addresses alone.
var anyCookie = [2]uint32{^uint32(0), ^uint32(0)}

// request is struct inet_diag_req_v2 with its netlink header.
type request struct {
	Header           unix.NlMsghdr
	Family, Protocol uint8
	_                [2]byte
	States           uint32
	ID               socketID
}

// description is struct inet_diag_msg.
type description struct {
	Family, State uint8
	_             [2]byte
	ID            socketID
	_             [3]uint32
	UID, Inode    uint32
}

// OfPeer returns the owner of the socket at peer that is connected to local. It needs no privilege.
func OfPeer(local, peer netip.AddrPort) (UID, error) {
	query, err := newRequest(peer, local)
	if err != nil {
		return 0, err
	}
	socket, err := describe(query)
	if errors.Is(err, unix.ENOENT) {
		return 0, fmt.Errorf("%w, or the kernel lacks CONFIG_INET_DIAG", errNotOpen)
	}
	if err != nil {
		return 0, fmt.Errorf("ask the kernel through AF_NETLINK: %w", err)
	}
	// For want of a connection the kernel describes a listener on that port, and it can call root the owner of a socket
	// that was closed.
	if socket.State != unix.BPF_TCP_ESTABLISHED || socket.Inode == 0 {
		return 0, errNotOpen
	}
	return UID(socket.UID), nil
}

// newRequest asks for mapped addresses as IPv4, under which the kernel also files the IPv6 sockets that use them.
func newRequest(source, destination netip.AddrPort) (request, error) {
	r := request{Family: unix.AF_INET6, Protocol: unix.IPPROTO_TCP, ID: socketID{Cookie: anyCookie}}
	r.Header = unix.NlMsghdr{Len: uint32(binary.Size(r)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	if source.Addr().Unmap().Is4() {
		r.Family = unix.AF_INET
	}
	binary.BigEndian.PutUint16(r.ID.SourcePort[:], source.Port())
	binary.BigEndian.PutUint16(r.ID.DestinationPort[:], destination.Port())
	copy(r.ID.Source[:], source.Addr().Unmap().AsSlice())
	copy(r.ID.Destination[:], destination.Addr().Unmap().AsSlice())
	if source.Addr().Zone() == "" {
		return r, nil
	}
	// A socket with a link-local address is bound to its interface.
	link, err := net.InterfaceByName(source.Addr().Zone())
	if err != nil {
		return request{}, err
	}
	r.ID.Interface = uint32(link.Index)
	return r, nil
}

func describe(query request) (description, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return description{}, err
	}
	kernel := os.NewFile(uintptr(fd), "sock_diag")
	defer kernel.Close()
	if err := binary.Write(kernel, binary.NativeEndian, query); err != nil {
		return description{}, err
	}
	reply := make([]byte, os.Getpagesize())
	size, err := kernel.Read(reply)
	if err != nil {
		return description{}, err
	}
	return parse(reply[:size])
}

func parse(reply []byte) (description, error) {
	var header unix.NlMsghdr
	size, err := binary.Decode(reply, binary.NativeEndian, &header)
	if err != nil {
		return description{}, err
	}
	if header.Type == unix.NLMSG_ERROR {
		var failure unix.NlMsgerr
		if _, err := binary.Decode(reply[size:], binary.NativeEndian, &failure); err != nil {
			return description{}, err
		}
		return description{}, unix.Errno(-failure.Error)
	}
	var socket description
	_, err = binary.Decode(reply[size:], binary.NativeEndian, &socket)
	return socket, err
}
