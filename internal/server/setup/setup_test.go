package setup

import (
	"cmp"
	"maps"
	"net/netip"
	"os"
	"strings"
	"testing"

	"trine/internal/node"
	"trine/internal/util/generated"
)

func TestFirstRunWritesAllFilesAndStartsTheServices(t *testing.T) {
	h := newFakeHost(t)
	out := h.setUp(threeNodes, floating)
	files := h.files()
	expectTexts(t, files[nodeFile], "\nnode = 2\n", `bind = "10.0.0.2"`, `"1=10.0.0.1:7400"`, `"3=10.0.0.3:7400"`,
		`anonymous-from = ["none"]`, `load-balancer = "10.0.0.100"`, `proxy-protocol-from = ["10.0.0.100"]`)
	expectTexts(t, files[keepalivedFile], "interface ens5\n", "priority 70\n", "10.0.0.100/32")
	expectTexts(t, files[conntrackdFile], "IPv4_interface 10.0.0.2\n", "Interface ens5\n")
	expectTexts(t, files[haproxyFile], "bind 10.0.0.100:15672")
	expectTexts(t, out, "node 2, with the address 10.0.0.2 on ens5", "replace    "+haproxyFile, "create     "+keepalivedFile,
		"ip saddr 10.0.0.0/24 ip protocol 112 accept", "udp dport 3780", "igmp", "9492-9493", "run the same command on them")
	if info, err := os.Stat(h.path(resetScript)); err != nil || info.Mode() != 0o755 {
		t.Errorf("the script has %v, error %v", info, err)
	}
	h.expectChanges("systemctl daemon-reload", "chown trine: "+secretFile, "chmod 600 "+secretFile, "systemctl restart conntrackd",
		"systemctl reload haproxy", "systemctl enable keepalived", "systemctl start keepalived", "systemctl enable trine-haproxy",
		"systemctl start trine-haproxy", "systemctl enable trine", "systemctl start --no-block trine")

	expectTexts(t, h.setUp(threeNodes, floating), "already set up", "protocol 112")
	h.expectChanges()
	if !maps.Equal(h.files(), files) {
		t.Error("the second run has changed a file")
	}
}

func TestWithoutAnAddressOnlyTheNodeIsSetUp(t *testing.T) {
	h := newFakeHost(t)
	h.installed = func(string) bool { return false }
	before := h.files()
	out := h.setUp("10.1.0.1,10.0.0.2,10.2.0.3", "")
	after := h.files()
	if strings.Contains(after[nodeFile], "load-balancer") || strings.Contains(out, "112") {
		t.Errorf("a load balancer is mentioned:\n%s\n%s", after[nodeFile], out)
	}
	expectTexts(t, out, "ip saddr { 10.1.0.1, 10.0.0.2, 10.2.0.3 } tcp dport 7400 accept")
	before[nodeFile] = after[nodeFile]
	if !maps.Equal(before, after) {
		t.Errorf("other files have changed: %q", after)
	}
}

func TestSocketBuffersAreEnlargedOnlyOutsideUserNamespaces(t *testing.T) {
	for mapping, want := range map[string]bool{"         0          0 4294967295\n": true, "         0     100000      65536\n": false} {
		h := newFakeHost(t)
		h.write("/proc/self/uid_map", mapping)
		h.setUp(threeNodes, floating)
		if text := h.files()[conntrackdFile]; strings.Contains(text, "SocketBuffer") != want {
			t.Errorf("with the mapping %q, conntrackd.conf is:\n%s", mapping, text)
		}
	}
}

func TestDryRunChangesNothing(t *testing.T) {
	h := newFakeHost(t)
	before := h.files()
	var out strings.Builder
	err := run(h.host, options{nodes: strings.Split(threeNodes, ","), address: floating, dryRun: true}, &out)
	expectTexts(t, out.String(), "create     "+keepalivedFile, "start      trine.service")
	h.expectChanges()
	if err != nil || !maps.Equal(h.files(), before) {
		t.Errorf("error %v, or a changed file", err)
	}
}

func TestEditedFilesAreKept(t *testing.T) {
	h := newFakeHost(t)
	h.join(threeNodes, floating)
	for name, text := range h.files() {
		if generated.IsIntact(text) {
			h.write(name, text+"# edited\n")
		}
	}
	before := h.files()
	out := h.setUp(threeNodes+",10.0.0.4", floating)
	expectTexts(t, out, "keep       "+nodeFile, "keep       "+haproxyFile, "keep       "+resetScript, "lists other peers")
	h.expectChanges()
	if !maps.Equal(h.files(), before) {
		t.Error("an edited file was replaced")
	}
}

func TestMissingPiecesAreRestoredWithoutARestartOfTheNode(t *testing.T) {
	h := newFakeHost(t)
	h.join(threeNodes, floating)
	before := h.files()
	h.write(haproxyFile, "")
	h.remove(keepalivedFile)
	h.write(resetScript, before[resetScript]) // not executable
	h.properties["conntrackd ActiveState"] = "failed"
	expectTexts(t, h.setUp(threeNodes, floating), "replace    "+resetScript)
	h.expectChanges("systemctl daemon-reload", "systemctl start conntrackd", "systemctl reload haproxy", "systemctl reload keepalived")
	if !maps.Equal(h.files(), before) {
		t.Error("the files differ from the original ones")
	}
}

func TestFileOfTheFollowerIsNotReplaced(t *testing.T) {
	h := newFakeHost(t)
	h.join(threeNodes, floating)
	h.write(haproxyFile, generated.Mark("bind 10.0.0.100:9492\n"))
	expectTexts(t, h.setUp(threeNodes, floating), "already set up")
}

func TestMemberIsNeverRestarted(t *testing.T) {
	for _, c := range []struct {
		name, before, nodes string
		wantNote            bool
	}{
		{"a new machine", floating, threeNodes + ",10.0.0.4", false},
		{"a removed machine", floating, "2=10.0.0.2,10.0.0.3,10.0.0.4", false},
		{"another address of a peer", floating, "10.0.0.1,10.0.0.2,10.0.0.7", true},
		{"a new load balancer", "", threeNodes, true},
	} {
		h := newFakeHost(t)
		h.join(threeNodes, c.before)
		out := h.setUp(c.nodes, floating)
		expectTexts(t, out, "replace    "+nodeFile)
		restarted, noted := strings.Contains(strings.Join(h.changes, "\n"), "--no-block trine"), strings.Contains(out, "systemctl restart trine")
		if restarted || noted != c.wantNote {
			t.Errorf("%s: commands %q, output:\n%s", c.name, h.changes, out)
		}
	}
}

func TestMistypedPeerCanBeCorrectedWhileTheNodeWaits(t *testing.T) {
	h := newFakeHost(t)
	h.setUp("10.0.0.1,10.0.0.2,10.0.0.33", floating)
	h.setUp(threeNodes, floating)
	h.expectChanges("systemctl daemon-reload", "systemctl restart --no-block trine")
}

func TestInterruptedRunIsCompleted(t *testing.T) {
	h := newFakeHost(t)
	h.failing = "systemctl restart conntrackd"
	if _, err := h.try(threeNodes, floating); err == nil {
		t.Fatal("the failure was not reported")
	}
	h.failing = ""
	h.setUp(threeNodes, floating)
	expectTexts(t, strings.Join(h.changes, "\n"), "restart conntrackd", "reload haproxy")
	expectTexts(t, h.setUp(threeNodes, floating), "already set up")
}

func TestNodeThatExitsIsReported(t *testing.T) {
	h := newFakeHost(t)
	h.properties["trine SubState"] = "auto-restart"
	out, err := h.try(threeNodes, floating)
	if err == nil || !strings.Contains(err.Error(), "output of journalctl") {
		t.Errorf("got %v, want the node's log", err)
	}
	if strings.Contains(out, "is set up") {
		t.Errorf("the command reports success before its error:\n%s", out)
	}

	h.journal = "node 2: cluster secret mismatch"
	if _, err := h.try(threeNodes, floating); err == nil || !strings.Contains(err.Error(), "copy the same "+secretFile) {
		t.Errorf("got %v, want the advice to copy the secret", err)
	}
}

func TestPrioritiesAreDistinctAndAboveThoseOfUnreadyNodes(t *testing.T) {
	const weight = 110
	seen := map[int]bool{}
	for id := 1; id <= firewallNodes; id++ {
		seen[(&Machine{Node: id}).Priority()] = true
	}
	for a := range seen {
		for b := range seen {
			if a-weight >= b || len(seen) != firewallNodes {
				t.Fatalf("priorities %v", seen)
			}
		}
	}
}

func TestWrongInputIsRefusedBeforeAnythingChanges(t *testing.T) {
	member := func(h *fakeHost) { h.join(threeNodes, floating) }
	writes := func(name, text string) func(*fakeHost) { return func(h *fakeHost) { h.write(name, text) } }
	fails := func(command string) func(*fakeHost) { return func(h *fakeHost) { h.failing = command } }
	for _, c := range []struct {
		nodes, address string
		prepare        func(*fakeHost)
		want           string
	}{
		{nodes: "10.0.0.1,10.0.0.2", want: "at least 3 machines"},
		{nodes: threeNodes + ",", want: `invalid entry ""`},
		{nodes: "10.0.0.1:7400,10.0.0.2,10.0.0.3", want: "without a port"},
		{nodes: "node1,10.0.0.2,10.0.0.3", want: "expected an IP address"},
		{nodes: "127.0.0.1,10.0.0.2,10.0.0.3", want: "other machines cannot connect"},
		{nodes: threeNodes + ",10.0.0.1", want: "listed twice"},
		{nodes: threeNodes + ",2=10.0.0.4", want: "10.0.0.2 already has the node ID 2"},
		{nodes: threeNodes + ",x=10.0.0.4", want: "between 1 and 99"},
		{nodes: "10.0.0.1,10.0.0.3,10.0.0.4", want: "its addresses are [192.168.0.2, 10.0.0.2]"},
		{nodes: threeNodes + ",192.168.0.2", want: "list each machine once"},
		{nodes: "10.0.0.1,10.0.0.2,10.0.1.3", want: "cannot move to node 3"},
		{address: "10.0.0.100/24", want: "prefix length"},
		{address: "fd00::100", want: "must be an IPv4 address"},
		{address: "10.0.1.100", want: "outside 10.0.0.0/24"},
		{address: "10.0.0.255", want: "broadcast"},
		{address: "10.0.0.3", want: "the address of node 3"},
		{want: "permanent address of ens5", prepare: func(h *fakeHost) {
			h.addresses = append(h.addresses, localAddress{"ens5", netip.MustParsePrefix(floating + "/24")})
		}},
		{address: "typo.example.test", want: "no such host"},
		{want: "in use by the machine with the hardware address 02:00", prepare: func(h *fakeHost) { h.heard.owner = []byte{2, 0, 0, 0, 0, 1} }},
		{want: "the VRRP router 10.0.0.253 has it", prepare: func(h *fakeHost) { h.hears("10.0.0.253", 7, floating) }},
		{want: "specify that name again", prepare: func(h *fakeHost) { h.join(threeNodes, "mq.example.test") }},
		{want: "10.0.0.1 has a TLS listener", prepare: func(h *fakeHost) {
			member(h)
			h.remove(nodeFile)
			h.open = []string{"10.0.0.1:7400", "10.0.0.1:5671"}
		}},
		{want: "--no-install-recommends resource-agents-extra", prepare: func(h *fakeHost) {
			h.write("/etc/os-release", "UBUNTU_CODENAME=noble\n")
			h.remove("/usr/libexec")
		}},
		{want: "as root", prepare: func(h *fakeHost) { h.isRoot = false }},
		{want: "requires systemd", prepare: func(h *fakeHost) { h.remove("/run/systemd") }},
		{want: "install Trine's deb", prepare: func(h *fakeHost) { h.properties["trine LoadState"] = "not-found" }},
		{want: "systemctl unmask haproxy", prepare: func(h *fakeHost) { h.properties["haproxy UnitFileState"] = "masked" }},
		{want: "--no-install-recommends nftables resource-agents", prepare: func(h *fakeHost) {
			h.installed = func(program string) bool { return program != "nft" }
			h.remove("/usr/libexec")
		}},
		{want: "trine secret new > /etc/trine/secret", prepare: func(h *fakeHost) { h.remove(secretFile) }},
		{want: "has 5 characters", prepare: writes(secretFile, "short\n")},
		{want: "trine config check /etc/trine/trine.toml: failed", prepare: fails("trine config check")},
		{want: keepalivedFile + ": failed", prepare: fails("keepalived")},
		{want: haproxyFile + ": failed", prepare: fails("haproxy")},
		{want: "does not use the address 10.0.0.100", prepare: writes(haproxyFile, "bind 10.0.0.1000:80\n")},
		{want: "does not use the address 10.0.0.100", prepare: writes(keepalivedFile, "10.0.0.10/32\n")},
		{want: "for details, run trine config check", prepare: writes(nodeFile, "node = \n")},
		{want: "set:\n  node = 2\n  bind = \"10.0.0.2\"\n  advertise = \"10.0.0.2\"\n  peers = [\"1=10.0.0.1:7400\", ",
			prepare: writes(nodeFile, "bind = '10.0.0.1'\nadvertise = '10.0.0.1'\n")},
		{want: "set:\n  load-balancer = \"10.0.0.100\"", prepare: writes(nodeFile, "node = 2\nbind = '10.0.0.2'\npeers = ['1=10.0.0.1:7400']\n")},
		{want: "data of a single node", prepare: func(h *fakeHost) {
			member(h)
			h.write(nodeFile, "# packaged\n")
		}},
		{want: "10.0.0.3 has a TLS listener on port 9093", prepare: func(h *fakeHost) { h.open = []string{"10.0.0.3:7400", "10.0.0.3:9093"} }},
		{nodes: "10.0.0.2,10.0.0.3,10.0.0.4", prepare: member, want: "list it as 2=10.0.0.2"},
		{nodes: "10.0.0.1,10.0.0.2,10.0.0.4,10.0.0.3", prepare: member, want: "list it as 3=10.0.0.3"},
		{address: "10.0.0.101", prepare: member, want: "set up with --address 10.0.0.100; to change"},
		{address: "omitted", prepare: member, want: "specify it again"},
	} {
		t.Run(c.want, func(t *testing.T) {
			h := newFakeHost(t)
			if c.prepare != nil {
				c.prepare(h)
			}
			before := h.files()
			_, err := h.try(cmp.Or(c.nodes, threeNodes), strings.TrimPrefix(cmp.Or(c.address, floating), "omitted"))
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got the error %v", err)
			}
			h.expectChanges()
			if !maps.Equal(h.files(), before) {
				t.Error("a file was changed")
			}
		})
	}
}

func TestWrongNodeIDIsReported(t *testing.T) {
	for logged, want := range map[string]string{"node ID mismatch": "in the same order", node.IDAtOtherAddress: "such as 4=10.0.0.2"} {
		h := newFakeHost(t)
		h.journal = logged
		if _, err := h.try(threeNodes, floating); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("after %q: got %v, want %q", logged, err, want)
		}
	}
}

func TestClientsCanUseADNSName(t *testing.T) {
	h := newFakeHost(t)
	h.join(threeNodes, floating)
	expectTexts(t, h.setUp(threeNodes, "mq.example.test"), "systemctl restart trine")
	expectTexts(t, h.files()[nodeFile], `load-balancer = "mq.example.test"`, `proxy-protocol-from = ["10.0.0.100"]`)
	h.write(nodeFile, h.files()[nodeFile]+"# edited\n")
	expectTexts(t, h.setUp(threeNodes, floating), "already set up")
}
