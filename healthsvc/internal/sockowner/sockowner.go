// Package sockowner is for package healthsvc, and finds the user at the other end of a TCP connection within this host.
//
// It uses no netlink library, because every program with the Go client imports it.
package sockowner

// UID is a numeric user ID.
type UID int

// Root is the superuser.
const Root UID = 0
