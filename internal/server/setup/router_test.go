package setup

import (
	"encoding/hex"
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"trine/internal/util/generated"
)

func (h *fakeHost) hears(from string, id int, address string) {
	h.heard.routers = append(h.heard.routers, advertisement{netip.MustParseAddr(from), id, []netip.Addr{netip.MustParseAddr(address)}})
}

func TestRouterIDIsSharedByTheClusterAndUniqueInTheSubnet(t *testing.T) {
	installed := func(h *fakeHost) { h.write(keepalivedFile, generated.Mark("virtual_router_id 51\n10.0.0.100/32\n")) }
	for _, c := range []struct {
		name, address, want string
		prepare             func(*fakeHost)
		wantNote            bool
	}{
		{name: "derived", address: floating, want: "100", prepare: func(*fakeHost) {}},
		{name: "not the ID of the examples", address: "10.0.0.51", want: "52", prepare: func(*fakeHost) {}},
		{name: "beside another router", address: floating, want: "101", prepare: func(h *fakeHost) { h.hears("10.0.0.253", 100, "10.0.0.254") }},
		{name: "installed", address: floating, want: "51", prepare: installed},
		{name: "a new machine of an older cluster", address: floating, want: "51", prepare: func(h *fakeHost) {
			h.heard.owner = []byte{2, 0, 0, 0, 0, 1}
			h.hears("10.0.0.1", 51, floating)
		}},
		{name: "after another machine has changed it", address: floating, want: "100", prepare: func(h *fakeHost) {
			installed(h)
			h.hears("10.0.0.1", 100, floating)
			h.hears("10.0.0.3", 51, floating)
		}},
		{name: "installed, but in conflict", address: floating, want: "100", wantNote: true, prepare: func(h *fakeHost) {
			installed(h)
			h.hears("10.0.0.1", 51, floating)
			h.hears("10.0.0.11", 51, "10.0.0.101")
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newFakeHost(t)
			c.prepare(h)
			out := h.setUp(threeNodes, c.address)
			expectTexts(t, h.files()[keepalivedFile], "virtual_router_id "+c.want+"\n")
			if strings.Contains(out, "Another router") != c.wantNote {
				t.Errorf("got the output:\n%s", out)
			}
		})
	}
}

func TestSurveyDecodesFrames(t *testing.T) {
	m := &Machine{Node: 2, Nodes: map[int]netip.Addr{2: netip.MustParseAddr("10.0.0.2")}, Floating: netip.MustParseAddr(floating)}
	var got survey
	for _, text := range []string{
		"01005e000012 020000000001 0800 45c00020 00010000 ff700000 0a000001 e0000012 31337801 00280000 0a000064",
		"020000000002 020000000001 0806 00010800 06040002 020000000001 0a000064 020000000002 0a000002",
	} {
		frame, err := hex.DecodeString(strings.ReplaceAll(text, " ", ""))
		if err != nil {
			t.Fatal(err)
		}
		for length := range len(frame) + 1 { // truncated frames are ignored
			got.add(frame[:length], m)
		}
	}
	want := survey{[]advertisement{{netip.MustParseAddr("10.0.0.1"), 51, []netip.Addr{m.Floating}}}, []byte{2, 0, 0, 0, 0, 1}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
