package cluster

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A slow disk is simulated with seccomp_unotify(2): the kernel hands each fdatasync of the member to
// this process, which reports success after a delay. Unlike a tracer, this needs no privilege and
// slows no other system call. Nothing is synced, so the machine's own disk does not affect the result.

// parentSocket is the descriptor on which the child sends its seccomp listener: the first of ExtraFiles.
const parentSocket = 3

// seccompRequest is the kernel's struct seccomp_notif.
type seccompRequest struct {
	id uint64
	_  [72]byte
}

// seccompResponse is the kernel's struct seccomp_notif_resp. Zeros mean that the call succeeded.
type seccompResponse struct {
	id uint64
	_  [16]byte
}

// spawnOnSlowDisk starts etcd and answers its fdatasync calls until it ends.
func (m *Member) spawnOnSlowDisk(args []string) (*Process, error) {
	cmd, err := Role(m.network, m.Name, slowDiskRole, append([]string{m.program}, args...)...)
	if err != nil {
		return nil, err
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(pair[0])
	childEnd := os.NewFile(uintptr(pair[1]), "seccomp socket")
	cmd.ExtraFiles = []*os.File{childEnd}
	p, err := Spawn(cmd, m.log("etcd"))
	childEnd.Close()
	if err != nil {
		return nil, err
	}
	listener, err := receiveDescriptor(pair[0])
	if err != nil {
		p.Kill()
		return nil, fmt.Errorf("slow disk of %s: %w: %s", m.Name, err, lastLines(p.Log, 1))
	}
	m.syncServers.Go(func() { m.answerSyncs(listener, p.Done) })
	return p, nil
}

func receiveDescriptor(socket int) (int, error) {
	control := make([]byte, unix.CmsgSpace(4))
	_, size, _, _, err := unix.Recvmsg(socket, make([]byte, 1), control, unix.MSG_CMSG_CLOEXEC)
	if err != nil {
		return 0, err
	}
	messages, err := unix.ParseSocketControlMessage(control[:size])
	if err != nil || len(messages) == 0 {
		return 0, errors.New("the process did not start")
	}
	descriptors, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return 0, err
	}
	return descriptors[0], nil
}

func (m *Member) answerSyncs(listener int, exited <-chan struct{}) {
	defer unix.Close(listener)
	var pending sync.WaitGroup
	defer pending.Wait()
	for {
		select {
		case <-exited:
			return
		default:
		}
		// Receiving would block for ever once the process has exited, so poll first.
		const pollMillis = 100
		poll := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		if _, err := unix.Poll(poll, pollMillis); err != nil || poll[0].Revents&unix.POLLIN == 0 {
			continue
		}
		var request seccompRequest
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&request))); errno != 0 {
			continue // A signal interrupted the call, which will be repeated.
		}
		pending.Go(func() {
			select {
			case <-time.After(time.Duration(m.syncLatency.Load())):
				completeSync(listener, request.id)
			case <-exited:
			}
		})
	}
}

func completeSync(listener int, id uint64) {
	response := seccompResponse{id: id}
	for errno := unix.EINTR; errno == unix.EINTR; {
		_, _, errno = unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&response)))
	}
}

// execOnSlowDisk runs in the child. It installs the filter and replaces the process by the program,
// or by the built-in etcd if program is empty.
func execOnSlowDisk(program string, args []string) (err error) {
	if program == "" {
		os.Setenv(roleVariable, "etcd")
		program, err = os.Executable()
	} else {
		program, err = exec.LookPath(program)
	}
	if err != nil {
		return err
	}
	// The filter and both settings belong to a thread, and only this one survives the exec.
	runtime.LockOSThread()
	if err := errors.Join(
		unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0),
		unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0),
	); err != nil {
		return err
	}
	instructions := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_FDATASYNC, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	filter := unix.SockFprog{Len: uint16(len(instructions)), Filter: &instructions[0]}
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_NEW_LISTENER, uintptr(unsafe.Pointer(&filter)))
	if errno != 0 {
		return fmt.Errorf("slow disks need seccomp notifications (Linux 5.0 or later): %w", errno)
	}
	if err := unix.Sendmsg(parentSocket, []byte{0}, unix.UnixRights(int(listener)), nil, 0); err != nil {
		return err
	}
	unix.Close(parentSocket)
	return unix.Exec(program, append([]string{program}, args...), os.Environ())
}
