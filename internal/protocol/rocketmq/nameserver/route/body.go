package route

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/wire"
)

// Registration is what a broker says of itself.
type Registration struct {
	Cluster, Name string
	ID            int64 // 0: the master
	Addr          string
	HA            string    // where its slaves fetch from
	Silent        core.Time // after which it is dead; 0: the usual
	Acting        *bool     // a slave may stand in for the master; nil: a broker before 5.0
	Zone          string

	Version  Version
	Topics   map[string]Topic
	Mappings map[string]json.RawMessage // of static topics: clients get them as they came
}

// Topic is a topic's queues at one broker name, as brokers write it.
type Topic struct {
	Attributes map[string]string `json:"attributes"`
	Order      bool              `json:"order"`
	Perm       int               `json:"perm"`
	Read       int               `json:"readQueueNums"`
	Filter     string            `json:"topicFilterType"`
	Name       string            `json:"topicName"`
	SysFlag    int               `json:"topicSysFlag"`
	Write      int               `json:"writeQueueNums"`
}

// Version is by what brokers and NameServers compare tables.
type Version struct {
	Counter int64 `json:"counter"`
	State   int64 `json:"stateVersion"`
	Stamp   int64 `json:"timestamp"`
}

// body is a registration's.
type body struct {
	Filters []string `json:"filterServerList"`
	Wrapper struct {
		Version  Version                    `json:"dataVersion"`
		Topics   map[string]Topic           `json:"topicConfigTable"`
		Mappings map[string]json.RawMessage `json:"topicQueueMappingInfoMap"`
	} `json:"topicConfigSerializeWrapper"`
}

// inflatedMax bounds what a compressed registration may become.
const inflatedMax = 64 << 20

// version5 is the first release whose compressed registrations name static topics.
const version5 = 413

// Read takes a registration from its request.
func Read(c *wire.Command) (*Registration, error) {
	r := &Registration{Cluster: c.Str("clusterName"), Name: c.Str("brokerName"), ID: c.Int("brokerId", -1),
		Addr: c.Str("brokerAddr"), HA: c.Str("haServerAddr"), Zone: c.Str("__ZONE_NAME"),
		Silent: core.Time(min(c.Int("heartbeatTimeoutMillis", 0), 1<<31)) * core.Millisecond}
	if c.Get("enableActingMaster") != nil {
		acting := c.Bool("enableActingMaster")
		r.Acting = &acting
	}
	if r.Cluster == "" || r.Name == "" || r.Addr == "" || r.ID < 0 {
		return nil, refused(r, "missing cluster name, broker name, address or broker ID")
	}
	// The sum is written as an int, from which Java has cut the sign.
	if sum := c.Int("bodyCrc32", 0); sum != 0 && sum != int64(crc32.ChecksumIEEE(c.Body)&0x7FFFFFFF) {
		return nil, refused(r, "crc32 not match")
	}
	var err error
	switch {
	case len(c.Body) == 0:
	case c.Bool("compressed"):
		err = r.inflate(c.Body, c.Version >= version5)
	default:
		var b body
		err = json.Unmarshal(wire.Strict(c.Body), &b)
		r.Version, r.Topics, r.Mappings = b.Wrapper.Version, b.Wrapper.Topics, b.Wrapper.Mappings
	}
	if err != nil {
		return nil, refused(r, "failed to decode topics: %v", err)
	}
	return r, nil
}

// Body gives the body that registers r's topics, and its sum.
func (r *Registration) Body() (b []byte, sum int64) {
	var all body
	all.Filters = []string{}
	all.Wrapper.Version, all.Wrapper.Topics, all.Wrapper.Mappings = r.Version, r.Topics, r.Mappings
	if all.Wrapper.Mappings == nil {
		all.Wrapper.Mappings = map[string]json.RawMessage{}
	}
	b = wire.Encode(all)
	return b, int64(crc32.ChecksumIEEE(b) & 0x7FFFFFFF)
}

// parts reads what a compressed body consists of: texts with their lengths before them,
// and counts.
type parts struct {
	from io.Reader
	err  error
}

func (p *parts) count() int {
	var b [4]byte
	if p.err == nil {
		_, p.err = io.ReadFull(p.from, b[:])
	}
	if n := int32(binary.BigEndian.Uint32(b[:])); n >= 0 && p.err == nil {
		return int(n)
	}
	if p.err == nil {
		p.err = fmt.Errorf("negative length")
	}
	return 0
}

func (p *parts) text() []byte {
	n := int64(p.count())
	var b bytes.Buffer // grows with what is there, not with what is said
	if p.err == nil {
		_, p.err = io.CopyN(&b, p.from, n)
	}
	return b.Bytes()
}

func (p *parts) json(into any) {
	if b := p.text(); p.err == nil {
		p.err = json.Unmarshal(wire.Strict(b), into)
	}
}

func (r *Registration) inflate(packed []byte, mappings bool) error {
	z, err := zlib.NewReader(bytes.NewReader(packed))
	if err != nil {
		return err
	}
	p := &parts{from: io.LimitReader(z, inflatedMax)}
	p.json(&r.Version)
	r.Topics = map[string]Topic{}
	for n := p.count(); n > 0 && p.err == nil; n-- {
		t, err := readTopic(string(p.text()))
		if p.err == nil {
			p.err = err
		}
		r.Topics[t.Name] = t
	}
	p.text() // filter servers, which nobody has
	if !mappings {
		return p.err
	}
	r.Mappings = map[string]json.RawMessage{}
	for n := p.count(); n > 0 && p.err == nil; n-- {
		var of struct{ Topic string }
		b := bytes.Clone(wire.Strict(p.text()))
		if p.err == nil {
			p.err = json.Unmarshal(b, &of)
		}
		r.Mappings[of.Topic] = b
	}
	return p.err
}

// readTopic takes "NAME READ WRITE PERM FILTER {ATTRIBUTES}".
func readTopic(s string) (t Topic, err error) {
	words := strings.SplitN(s, " ", 6)
	if len(words) < 5 {
		return t, fmt.Errorf("malformed topic entry %q", s)
	}
	t.Name, t.Filter = words[0], words[4]
	for i, to := range []*int{&t.Read, &t.Write, &t.Perm} {
		if *to, err = strconv.Atoi(words[1+i]); err != nil {
			return t, fmt.Errorf("malformed topic entry %q", s)
		}
	}
	return t, nil
}
