package outbound

import (
	"fmt"
	"net"
	"os"

	"github.com/spf13/pflag"
)

// Settings are the table [outbound] of the configuration file.
type Settings struct {
	Hosts   []string `toml:"hosts"`
	TLSDir  string   `toml:"tls-dir"`
	RateMax string   `toml:"rate-max"`
}

// DefaultSettings returns the settings of a node without a configuration.
func DefaultSettings() Settings { return Settings{Hosts: []string{anyHost}} }

// Flags registers the flags that change s.
func (s *Settings) Flags(f *pflag.FlagSet) {
	f.StringSliceVar(&s.Hosts, "outbound-hosts", s.Hosts,
		"hosts that links, shovels and federation may connect to: names, *.domain, addresses or networks (CIDR), "+
			"each with an optional :port, or none; * excludes link-local addresses")
	f.StringVar(&s.TLSDir, "outbound-tls-dir", s.TLSDir,
		"directory with the certificate and key files that links, shovels and federation may refer to")
	f.StringVar(&s.RateMax, "outbound-rate-max", s.RateMax,
		"bytes per second that all links, shovels and federation links on this node may transfer, such as 10MiB (default: unlimited)")
}

// Policy validates s and returns the policy that it describes. parseSize converts a size such as 10MiB to bytes.
func (s *Settings) Policy(parseSize func(string) (int64, error)) (*Policy, error) {
	p := &Policy{tlsDir: s.TLSDir, Lookup: net.DefaultResolver.LookupNetIP, Connect: new(net.Dialer).DialContext}
	var err error
	if p.rules, err = parseRules(s.Hosts); err != nil {
		return nil, err
	}
	if s.TLSDir != "" {
		if info, err := os.Stat(s.TLSDir); err != nil || !info.IsDir() {
			return nil, fmt.Errorf("invalid --outbound-tls-dir %q: not a directory", s.TLSDir)
		}
	}
	if s.RateMax != "" {
		if p.rate, err = parseSize(s.RateMax); err != nil || p.rate <= 0 {
			return nil, fmt.Errorf("invalid --outbound-rate-max %q (use a positive size such as 10MiB)", s.RateMax)
		}
	}
	return p, nil
}
