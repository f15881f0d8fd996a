package setup

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
)

// surveyTime is longer than the time after which a backup router takes over by default. keepalived postpones its own
// advertisements while it receives others with its ID, so routers in a conflict may be heard only at such a takeover.
const surveyTime = 4 * time.Second

const (
	etherAll, etherIPv4, etherARP = 0x0003, 0x0800, 0x0806

	ethernetHeader = 14
	protocolVRRP   = 112
	vrrpHeader     = 8
)

// advertisement is a VRRP router's claim to its addresses.
type advertisement struct {
	from      netip.Addr
	id        int
	addresses []netip.Addr
}

// survey is what a machine has heard in its subnet.
type survey struct {
	routers []advertisement
	owner   net.HardwareAddr // of the machine that has the floating address, if that is another one
}

// surveySubnet asks which machine has m's floating address, and listens for VRRP routers. A packet socket also receives
// this machine's own advertisements, and those that its firewall drops.
func surveySubnet(m *Machine) (s survey, err error) {
	device, err := net.InterfaceByName(m.Interface)
	if err != nil {
		return s, err
	}
	// Switches and network cards may discard the traffic of a multicast group that has no member.
	member, err := net.ListenMulticastUDP("udp4", device, &net.UDPAddr{IP: net.IPv4(224, 0, 0, 18)})
	if err != nil {
		return s, err
	}
	defer member.Close()
	filter, err := bpf.Assemble([]bpf.Instruction{
		bpf.LoadAbsolute{Off: 12, Size: 2},
		bpf.JumpIf{Val: etherARP, SkipTrue: 3},
		bpf.JumpIf{Val: etherIPv4, SkipFalse: 3},
		bpf.LoadAbsolute{Off: ethernetHeader + 9, Size: 1},
		bpf.JumpIf{Val: protocolVRRP, SkipFalse: 1},
		bpf.RetConstant{Val: 1500},
		bpf.RetConstant{},
	})
	if err != nil {
		return s, err
	}
	conn, err := packet.Listen(device, packet.Raw, etherAll, &packet.Config{Filter: filter})
	if err != nil {
		return s, err
	}
	defer conn.Close()
	broadcast := net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	request := slices.Concat(broadcast, device.HardwareAddr, []byte{0x08, 0x06, 0, 1, 0x08, 0, 6, 4, 0, 1},
		device.HardwareAddr, m.Address().AsSlice(), make([]byte, 6), m.Floating.AsSlice())
	if _, err := conn.WriteTo(request, &packet.Addr{HardwareAddr: broadcast}); err != nil {
		return s, err
	}
	err = conn.SetReadDeadline(time.Now().Add(surveyTime))
	for frame := make([]byte, 1500); err == nil; {
		var n int
		if n, _, err = conn.ReadFrom(frame); err == nil {
			s.add(frame[:n], m)
		}
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return s, nil
	}
	return s, err
}

// add records an Ethernet frame with an ARP reply or a VRRP advertisement.
func (s *survey) add(frame []byte, m *Machine) {
	const shortest = 28 // an ARP packet, or the headers of IPv4 and VRRP
	if len(frame) < ethernetHeader+shortest {
		return
	}
	body := frame[ethernetHeader:]
	if binary.BigEndian.Uint16(frame[12:]) == etherARP {
		const reply = 2
		if body[7] == reply && addressAt(body[14:]) == m.Floating && addressAt(body[24:]) == m.Address() {
			s.owner = slices.Clone(body[8:14])
		}
		return
	}
	vrrp := body[min(int(body[0]&0xf)*4, len(body)):]
	if len(vrrp) < vrrpHeader || len(vrrp) < vrrpHeader+4*int(vrrp[3]) {
		return
	}
	a := advertisement{from: addressAt(body[12:]), id: int(vrrp[1])}
	for i := range int(vrrp[3]) {
		a.addresses = append(a.addresses, addressAt(vrrp[vrrpHeader+4*i:]))
	}
	s.routers = append(s.routers, a)
}

func addressAt(b []byte) netip.Addr { return netip.AddrFrom4([4]byte(b)) }
