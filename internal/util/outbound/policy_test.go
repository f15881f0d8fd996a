package outbound

import (
	"context"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

func newPolicy(s Settings) (*Policy, error) {
	return s.Policy(func(text string) (int64, error) { return strconv.ParseInt(text, 10, 64) })
}

// The resolver and the dialer are replaced, so this test opens no connection.
func TestOnlyAllowedAddressesAreDialed(t *testing.T) {
	for _, c := range []struct{ allowed, host, resolved, dialed string }{
		{"*", "mq", "192.0.2.1", "192.0.2.1"},
		{"*", "localhost", "127.0.0.1", "127.0.0.1"},
		{"*", "169.254.7.7", "", ""},
		{"*", "::ffff:169.254.7.7", "", ""},
		{"*", "fe80::7%eth0", "", ""},
		{"*", "fd00:ec2::7", "", ""},
		{"*", "0.0.0.0", "", ""},
		{"*", "mq", "169.254.7.7 192.0.2.1", "192.0.2.1"},
		{"0.0.0.0/0", "169.254.7.7", "", ""},
		{"169.254.7.0/24", "169.254.7.7", "", "169.254.7.7"},
		{"none", "192.0.2.1", "", ""},
		{"mq.test", "MQ.test.", "192.0.2.1", "192.0.2.1"},
		{"mq.test", "mq.test", "127.0.0.1", ""},
		{"mq.test", "mq.test", "169.254.7.7", ""},
		{"mq.test", "other.test", "192.0.2.1", ""},
		{"*.mq.test", "a.mq.test", "192.0.2.1", "192.0.2.1"},
		{"*.mq.test", "amq.test", "192.0.2.1", ""},
		{"*.2.1", "192.0.2.1", "", ""},
		{"mq.test:5671", "mq.test", "192.0.2.1", ""},
		{"192.0.2.0/24:5672", "mq", "198.51.100.1 192.0.2.1", "192.0.2.1"},
		{"192.0.2.0/24", "mq", "198.51.100.1", ""},
	} {
		p, err := newPolicy(Settings{Hosts: []string{c.allowed}})
		if err != nil {
			t.Fatal(err)
		}
		p.Lookup = func(context.Context, string, string) (all []netip.Addr, _ error) {
			for _, text := range strings.Fields(c.resolved) {
				all = append(all, netip.MustParseAddr(text))
			}
			return all, nil
		}
		dialed := ""
		p.Connect = func(_ context.Context, _, address string) (net.Conn, error) {
			dialed, _, _ = net.SplitHostPort(address)
			return nil, nil
		}
		_, err = p.Dial(t.Context(), c.host, 5672)
		if dialed != c.dialed || dialed == "" && !strings.Contains(err.Error(), "not allowed by --outbound-hosts") {
			t.Errorf("%+v: dialed %q, error %v", c, dialed, err)
		}
	}
}

func TestInvalidSettingsAreRefused(t *testing.T) {
	for _, s := range []Settings{{Hosts: []string{"none", "mq"}}, {Hosts: []string{"mq:0"}}, {Hosts: []string{"a*"}},
		{Hosts: []string{"10.0.0.0/33"}}, {Hosts: []string{"amqp://mq"}}, {RateMax: "0"}, {TLSDir: "policy.go"}} {
		if _, err := newPolicy(s); err == nil {
			t.Errorf("%+v was accepted", s)
		}
	}
}

func TestTLSFilesAreConfinedToTheirDirectory(t *testing.T) {
	dir, outside := t.TempDir(), filepath.Join(t.TempDir(), "key")
	for _, err := range []error{os.WriteFile(outside, nil, 0o600), os.WriteFile(filepath.Join(dir, "ca"), nil, 0o600),
		os.Symlink(outside, filepath.Join(dir, "link"))} {
		if err != nil {
			t.Fatal(err)
		}
	}
	relative, _ := filepath.Rel(dir, outside)
	for path, allowed := range map[string]bool{"ca": true, filepath.Join(dir, "ca"): true, outside: false, relative: false, "link": false} {
		if _, err := (&Policy{tlsDir: dir}).ReadTLSFile(path); (err == nil) != allowed {
			t.Errorf("%s: %v", path, err)
		}
	}
	if _, err := new(Policy).ReadTLSFile(outside); err == nil {
		t.Error("a file was read without a directory")
	}
}

func TestReservationsAddUp(t *testing.T) {
	p := &Policy{rate: 1}
	if first, second := p.Reserve(3600), p.Reserve(1); first != 0 || second < 50*time.Minute || second > time.Hour {
		t.Errorf("waits are %v and %v", first, second)
	}
}
