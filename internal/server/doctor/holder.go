package doctor

import (
	"encoding/hex"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// holder is the process that listens on a port.
type holder struct {
	process int // 0: nobody may know
	name    string
}

func (h holder) String() string {
	if h.process == 0 {
		return "another user's process"
	}
	return fmt.Sprintf("%s (process %d)", h.name, h.process)
}

func (h holder) is(name string) bool { return strings.HasPrefix(h.name, name) }

// socket is one that takes connections.
type socket struct {
	holder
	ip    net.IP
	port  int
	inode string
}

// everywhere reports whether it takes connections to all addresses of the machine.
func (s *socket) everywhere() bool { return s.ip.IsUnspecified() }

// sockets returns those that take connections on this machine. known is false where the system does not tell.
func sockets() (all []socket, known bool) {
	for _, file := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		for line := range lines(file) {
			known = true
			fields := strings.Fields(line)
			const listening = "0A"
			if len(fields) < 10 || fields[3] != listening {
				continue
			}
			if ip, port := address(fields[1]); ip != nil {
				all = append(all, socket{ip: ip, port: port, inode: fields[9]})
			}
		}
	}
	name(all)
	return all, known
}

// hasSocket reports whether a socket of a kind, such as udp, has a local port. A raw socket has its protocol there.
func hasSocket(kind string, port int) bool {
	for _, file := range []string{"/proc/net/" + kind, "/proc/net/" + kind + "6"} {
		for line := range lines(file) {
			if fields := strings.Fields(line); len(fields) > 1 {
				if _, local := address(fields[1]); local == port {
					return true
				}
			}
		}
	}
	return false
}

// name finds the processes that have sockets open; those of other users may not be looked at.
func name(all []socket) {
	links, _ := filepath.Glob("/proc/[0-9]*/fd/*")
	for _, link := range links {
		to, err := os.Readlink(link)
		if err != nil || !strings.HasPrefix(to, "socket:[") {
			continue
		}
		for i := range all {
			if s := &all[i]; s.process == 0 && to == "socket:["+s.inode+"]" {
				process := strings.Split(link, "/")[2]
				comm, _ := os.ReadFile("/proc/" + process + "/comm")
				s.process, _ = strconv.Atoi(process)
				s.name = strings.TrimSpace(string(comm))
			}
		}
	}
}

// address reads one as Linux writes it: the address in words of this machine's order, and the port.
func address(text string) (net.IP, int) {
	host, port, _ := strings.Cut(text, ":")
	number, err := strconv.ParseUint(port, 16, 16)
	b, bad := hex.DecodeString(host)
	if err != nil || bad != nil || len(b)%4 != 0 {
		return nil, 0
	}
	for i := 0; i < len(b); i += 4 {
		slices.Reverse(b[i : i+4])
	}
	return b, int(number)
}

// on returns the socket that is in the way of, or takes, connections to an address; nil: there is none. Of several
// it is the one that takes them to all addresses.
func on(all []socket, host string, port int) (found *socket) {
	wanted := net.ParseIP(host)
	any := host == "" || wanted != nil && wanted.IsUnspecified()
	for i := range all {
		s := &all[i]
		switch {
		case s.port != port:
		case s.everywhere():
			if len(s.ip) == net.IPv6len || any || wanted.To4() != nil {
				return s
			}
		case any, s.ip.Equal(wanted):
			found = s
		}
	}
	return found
}
