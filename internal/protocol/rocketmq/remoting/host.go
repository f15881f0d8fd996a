package remoting

import (
	"net"
	"net/netip"

	"trine/internal/protocol/rocketmq/wire"
)

// HostOf makes a Host of an address and a port.
func HostOf(ip netip.Addr, port int) (h wire.Host) {
	ip = ip.Unmap()
	h.V6, h.Port = !ip.Is4(), int32(port)
	copy(h.IP[:], ip.AsSlice())
	return h
}

// AddrOf gives a Host's address and port.
func AddrOf(h wire.Host) netip.AddrPort {
	ip := netip.AddrFrom16(h.IP)
	if !h.V6 {
		ip = netip.AddrFrom4([4]byte(h.IP[:4]))
	}
	return netip.AddrPortFrom(ip, uint16(h.Port))
}

func hostOf(a net.Addr) (h wire.Host) {
	if t, ok := a.(*net.TCPAddr); ok {
		return HostOf(t.AddrPort().Addr(), t.Port)
	}
	return h
}
