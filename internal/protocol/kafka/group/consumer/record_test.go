package consumer

import (
	"encoding/hex"
	"fmt"
	"strings"
	"testing"
)

// written has records of every kind as Kafka 4.2 writes them: key and value.
const written = `
0003000167 000000000007010008fffffffffffffffe
0003000167 00000000000700
000500016700016d 00000269000263032f68030261026204782e2a000493e00672616e676501000100
000500016700016d 00000002720263032f6801010000000100010011010000afc8020672616e67650301020000
0006000167 00000000000700
000700016700016d 0000020102030405060708090a0b0c0d0e0f100300000000000000020000
000800016700016d 0000000000070000000601020102030405060708090a0b0c0d0e0f10020000000000020102030405060708090a0b0c0d0e0f1002000000020000
00100001670003782e2a 000003037861037862000000000000000900000000000003e800
000b000167 000000000007fffffffffffffffe00
000a00016700016d 000002720263032f6802026100
000c000167 00000000000700
000d00016700016d 0000020102030405060708090a0b0c0d0e0f100300000000000000020000
000e00016700016d 0000000000070000000600020102030405060708090a0b0c0d0e0f1002000000000000`

// rewrite writes what a group knows from a record again.
func rewrite(g *Group, k Key) []byte {
	var m *Member
	if m = g.members[k.of]; m == nil {
		m = &Member{}
	}
	switch k.subject {
	case aboutEpoch:
		return epochValue(g.kind, g.epoch, g.hash)
	case aboutMember:
		return memberValue(g.kind, m)
	case aboutTargetEpoch:
		return targetEpochValue(g.targetEpoch)
	case aboutTarget:
		return targetValue(g.targets[k.of])
	case aboutState:
		return stateValue(g.kind, m)
	}
	p := g.patterns[k.of]
	return patternValue(&p)
}

func TestRecordsAreKafkasOwn(t *testing.T) {
	for _, line := range strings.Split(strings.TrimSpace(written), "\n") {
		a, b, _ := strings.Cut(line, " ")
		key, _ := hex.DecodeString(a)
		value, _ := hex.DecodeString(b)
		k, ok := ReadKey(key)
		if !ok || k.Group != "g" {
			t.Errorf("key %s was read as %+v, %t", a, k, ok)
			continue
		}
		g := New("g", k.Kind)
		if g.Apply(k, value); !g.Exists() && k.subject != aboutTargetEpoch {
			t.Errorf("value %s was not read", b)
		}
		if got := hex.EncodeToString(k.bytes()) + " " + hex.EncodeToString(rewrite(g, k)); got != line {
			t.Errorf("wrote %s\ninstead of %s", got, line)
		}
		for n := range value { // cut short, it says nothing
			g := New("g", k.Kind)
			if g.Apply(k, value[:n]); g.Exists() {
				t.Errorf("%d bytes of %s were taken for a record", n, b)
			}
		}
		g.Apply(k, nil)
		if g.Exists() {
			t.Errorf("after its deletion %s is still there: %s", a, fmt.Sprint(g))
		}
	}
	for _, key := range []string{"", "00", "0001000167", "0004000167", "0005000167", "0011000167"} {
		if b, _ := hex.DecodeString(key); func() bool { _, ok := ReadKey(b); return ok }() {
			t.Errorf("key %s was taken for one of these groups", key)
		}
	}
}
