package server

import (
	"cmp"
	"errors"
	"net"
	"os"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq"
)

// reserveAttempts limits the search for a RocketMQ broker port whose neighbors are free too.
const reserveAttempts = 1000

// portReservations replaces port 0 with free ports, and keeps the system from giving those to other programs. A node
// must advertise its addresses before it listens, and trine dev restarts a node on the same ports.
//
// A reservation is a bound socket that does not listen. The zero value has none.
type portReservations struct {
	chosen  map[[2]string]string // addresses, by the listener's name and its configured address
	sockets []int
}

// assign replaces port 0 in all listen addresses of c. A reloaded configuration gets the same ports again.
// nodes are the IDs of all known nodes of the cluster.
func (r *portReservations) assign(c *config, nodes []core.NodeID) (err error) {
	if r.chosen == nil {
		r.chosen = map[[2]string]string{}
	}
	choose := func(name, address string) string {
		host, port, invalid := net.SplitHostPort(address)
		if number, notNumeric := strconv.Atoi(cmp.Or(port, "0")); cmp.Or(invalid, notNumeric, err) != nil || number != 0 {
			return address
		}
		key := [2]string{name, address}
		if r.chosen[key] == "" {
			number, failure := r.reserve(host, neighborOffsets(name, nodes))
			if failure != nil {
				err = listenError(name, address, failure)
				return address
			}
			r.chosen[key] = net.JoinHostPort(host, strconv.Itoa(number))
		}
		c.chosen = append(c.chosen, [2]string{name, r.chosen[key]})
		return r.chosen[key]
	}
	c.chosen = nil
	c.rewriteAddresses(choose)
	c.Pprof = choose("pprof", c.Pprof)
	return err
}

// neighborOffsets returns the distances from a listener's port to the other ports that it opens.
func neighborOffsets(name string, nodes []core.NodeID) (offsets []int) {
	if name != "broker" {
		return nil
	}
	for _, p := range rocketmq.PlannedBrokerPorts(nodes) {
		offsets = append(offsets, p.Offset)
	}
	return offsets
}

// reserve reserves a free port on host, and the ports at the given distances from it.
func (r *portReservations) reserve(host string, offsets []int) (port int, err error) {
	kept := len(r.sockets)
	for range reserveAttempts {
		if port, err = r.bind(host, 0); err != nil {
			return 0, err
		}
		for _, offset := range offsets {
			if _, err = r.bind(host, port+offset); err != nil {
				break
			}
		}
		if err == nil {
			return port, nil
		}
		r.releaseFrom(kept)
	}
	return 0, errors.New("found no free port whose neighbors are free too: " + err.Error())
}

// bind reserves a port, or any free port for 0, and returns its number.
func (r *portReservations) bind(host string, port int) (int, error) {
	err := withSocket(byNumber(net.JoinHostPort(host, strconv.Itoa(port))), func(fd int, address syscall.Sockaddr) error {
		// Without SO_REUSEADDR, binding fails on another program's reservation. Setting it afterward admits the listener.
		if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 0); err != nil {
			return os.NewSyscallError("setsockopt", err)
		}
		if err := syscall.Bind(fd, address); err != nil {
			return os.NewSyscallError("bind", err)
		}
		if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
			return os.NewSyscallError("setsockopt", err)
		}
		local, err := syscall.Getsockname(fd)
		switch a := local.(type) {
		case *syscall.SockaddrInet4:
			port = a.Port
		case *syscall.SockaddrInet6:
			port = a.Port
		default:
			return os.NewSyscallError("getsockname", err)
		}
		kept, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
		if err == nil {
			r.sockets = append(r.sockets, kept)
		}
		return os.NewSyscallError("fcntl", err)
	})
	return port, err
}

// admitListeners releases the reservations on systems such as macOS, where they also exclude the node's own listeners.
// Call it after all ports have been assigned.
func (r *portReservations) admitListeners() {
	for _, address := range r.chosen {
		if bound(byNumber(address)) != nil {
			r.release()
			return
		}
	}
}

func (r *portReservations) release() { r.releaseFrom(0) }

func (r *portReservations) releaseFrom(first int) {
	for _, fd := range r.sockets[first:] {
		syscall.Close(fd)
	}
	r.sockets = r.sockets[:first]
}

// nodeIDs returns the IDs of this node and of its configured peers.
func (c *config) nodeIDs() []core.NodeID {
	ids := []core.NodeID{core.NodeID(c.Node)}
	peers, _ := c.peers() // checked before
	for id := range peers {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}
