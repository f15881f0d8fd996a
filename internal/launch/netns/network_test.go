//go:build full && linux

package netns

import (
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"
)

func TestMain(m *testing.M) {
	if err := Isolate(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newNetwork(t testing.TB, c Config) *Network {
	n, err := New(c)
	check(t, err)
	t.Cleanup(n.Close)
	return n
}

// arrivals sends datagrams of a size along a path, and returns how many arrive within wait.
func arrivals(t *testing.T, n *Network, p Path, size, count int, wait time.Duration) (arrived int) {
	t.Helper()
	var receiver net.PacketConn
	var sender net.Conn
	check(t, n.Do(p.To, func() (err error) { receiver, err = net.ListenPacket("udp", n.IP(p.To)+":0"); return err }))
	defer receiver.Close()
	check(t, n.Do(p.From, func() (err error) { sender, err = net.Dial("udp", receiver.LocalAddr().String()); return err }))
	defer sender.Close()
	buffer := make([]byte, size)
	for range count {
		_, err := sender.Write(buffer)
		check(t, err)
	}
	for ; arrived < count; arrived++ {
		check(t, receiver.SetReadDeadline(time.Now().Add(wait)))
		if _, _, err := receiver.ReadFrom(buffer); err != nil {
			break
		}
	}
	return arrived
}

func TestFaultsDropOnlyTheirPackets(t *testing.T) {
	n := newNetwork(t, Config{Hosts: 3, MTU: 9000})
	expect := func(p Path, size, want int) {
		t.Helper()
		wait := 10 * time.Second
		if want == 0 {
			wait = 100 * time.Millisecond
		}
		if got := arrivals(t, n, p, size, 1, wait); got != want {
			t.Errorf("path %v, %d bytes: %d datagrams arrived, want %d", p, size, got, want)
		}
	}
	healPartition, err := n.Inject([]Path{{1, 2}}, Fault{Partition: true})
	check(t, err)
	healLargePackets, err := n.Inject(n.Around(3), Fault{MaxPacket: 2000})
	check(t, err)
	expect(Path{1, 2}, 10, 0)
	expect(Path{2, 1}, 8000, 1)
	expect(Path{1, 3}, 2000-28, 1)
	expect(Path{1, 3}, 2001-28, 0)
	expect(Path{3, 2}, 8000, 0)
	expect(Path{Caller, 3}, 8000, 1)
	check(t, healPartition())
	expect(Path{1, 2}, 10, 1)
	expect(Path{3, 2}, 8000, 0)
	check(t, healLargePackets())
	expect(Path{3, 2}, 8000, 1)

	_, err = n.Inject([]Path{{2, Caller}}, Fault{Loss: 0.5})
	check(t, err)
	if got := arrivals(t, n, Path{2, Caller}, 10, 100, 500*time.Millisecond); got < 20 || got > 80 {
		t.Errorf("%d of 100 datagrams arrived with a loss of 50%%", got)
	}
}

// transfer sends bytes from host 1 to host 2 over TCP, and returns how long that took.
func transfer(t testing.TB, n *Network, size int64) time.Duration {
	var listener net.Listener
	var sender net.Conn
	check(t, n.Do(2, func() (err error) { listener, err = net.Listen("tcp", n.IP(2)+":0"); return err }))
	defer listener.Close()
	start := time.Now()
	check(t, n.Do(1, func() (err error) { sender, err = net.Dial("tcp", listener.Addr().String()); return err }))
	defer sender.Close()
	go sender.Write(make([]byte, size))
	receiver, err := listener.Accept()
	check(t, err)
	defer receiver.Close()
	check(t, receiver.SetDeadline(start.Add(time.Minute)))
	_, err = io.CopyN(io.Discard, receiver, size)
	check(t, err)
	return time.Since(start)
}

func TestDelayAndBandwidthSlowATransfer(t *testing.T) {
	n := newNetwork(t, Config{Hosts: 2})
	heal, err := n.Inject(n.Around(2), Fault{Delay: 100 * time.Millisecond})
	check(t, err)
	if took := transfer(t, n, 20_000); took < 300*time.Millisecond {
		t.Errorf("a handshake and a transfer took %v with a round trip of 200ms", took)
	}
	check(t, heal())
	check(t, n.SetBandwidth(2, 16e6, 50*time.Millisecond))
	if took := transfer(t, n, 1e6); took < 450*time.Millisecond {
		t.Errorf("1 MB took %v at 16 Mbit/s", took)
	}
	check(t, n.SetBandwidth(2, 0, 0))
}

func TestNetworksHaveSeparateSubnetsAndLeaveNoInterface(t *testing.T) {
	t.Run("open", func(t *testing.T) {
		if a, b := newNetwork(t, Config{Hosts: 1}), newNetwork(t, Config{Hosts: 1}); a.Subnet() == b.Subnet() {
			t.Errorf("both networks use %s", a.Subnet())
		}
	})
	interfaces, err := net.Interfaces()
	check(t, err)
	for _, i := range interfaces {
		if strings.HasPrefix(i.Name, uplinkPrefix) {
			t.Errorf("interface %s still exists", i.Name)
		}
	}
}

func TestNamespaceWithAnotherInterfaceIsRefused(t *testing.T) {
	err := newNetwork(t, Config{Hosts: 1}).Do(1, func() error {
		_, err := New(Config{Hosts: 1})
		return err
	})
	if err == nil || !strings.Contains(err.Error(), "has the interface eth0") {
		t.Errorf("got error %v", err)
	}
}

// BenchmarkLongLink measures TCP on a link of 200 Mbit/s (25 MB/s) with a round trip of 60 ms.
func BenchmarkLongLink(b *testing.B) {
	n := newNetwork(b, Config{Hosts: 2, MTU: 32000})
	check(b, n.SetBandwidth(2, 200e6, 100*time.Millisecond))
	_, err := n.Inject(n.Around(2), Fault{Delay: 30 * time.Millisecond})
	check(b, err)
	b.SetBytes(100e6)
	for b.Loop() {
		transfer(b, n, 100e6)
	}
}
