package migration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"trine/internal/core"
	"trine/internal/service/links"
)

const (
	plainScheme = "kafka"
	tlsScheme   = "kafka+tls"
	defaultPort = "9092"
	clientID    = "trine-link"

	mechanismNames = "PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512"

	requestTimeout = 10 * time.Second
	retryTimeout   = 2 * time.Second // within the client library
)

// config is the stored configuration of a link.
type config struct {
	From      []string       `json:"from"`
	User      string         `json:"user,omitempty"`
	Password  string         `json:"password,omitempty"`
	Mechanism string         `json:"mechanism,omitempty"`
	Security  links.Security `json:"security"`

	// MechanismDetected is set if the user has not specified Mechanism.
	MechanismDetected bool `json:"mechanism_detected,omitempty"`

	ClusterID string `json:"cluster_id"` // of the source
}

func (c *config) seeds() (addresses []string, useTLS bool, err error) {
	for i, text := range c.From {
		u, err := links.ParseURL(text, plainScheme, tlsScheme)
		switch {
		case err != nil:
			return nil, false, err
		case strings.Trim(u.Path, "/") != "":
			return nil, false, links.Errorf(core.Invalid, "invalid URL %q: a Kafka address has no path", text)
		case i > 0 && useTLS != (u.Scheme == tlsScheme):
			return nil, false, links.Errorf(core.Invalid, "all addresses must use the same scheme, %s or %s", plainScheme, tlsScheme)
		}
		useTLS = u.Scheme == tlsScheme
		addresses = append(addresses, net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), defaultPort)))
	}
	return addresses, useTLS, nil
}

// mechanisms returns the configured SASL mechanism, or all of them in the order of preference.
func (c *config) mechanisms() ([]sasl.Mechanism, error) {
	if c.User == "" {
		if c.Password != "" || c.Mechanism != "" {
			return nil, links.Errorf(core.Invalid, "a password or a SASL mechanism requires --from-user")
		}
		return nil, nil
	}
	login := scram.Auth{User: c.User, Pass: c.Password}
	all := []sasl.Mechanism{login.AsSha512Mechanism(), login.AsSha256Mechanism(),
		plain.Auth{User: c.User, Pass: c.Password}.AsMechanism()}
	if c.Mechanism == "" {
		return all, nil
	}
	for _, m := range all {
		if strings.EqualFold(m.Name(), c.Mechanism) {
			return []sasl.Mechanism{m}, nil
		}
	}
	return nil, links.Errorf(core.Invalid, "unknown SASL mechanism %.40q (use %s)", c.Mechanism, mechanismNames)
}

// detectMechanism sets c.Mechanism to the strongest one that the source offers, unless the user has specified one. It
// tries each on a new connection, because Kafka closes a connection after it has refused a mechanism.
func (c *config) detectMechanism(ctx context.Context, m *links.Manager) error {
	if c.User == "" || c.Mechanism != "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	all, err := c.mechanisms()
	if err != nil {
		return err
	}
	for _, mechanism := range all {
		c.Mechanism, c.MechanismDetected = mechanism.Name(), true
		s, err := newSource(m, c)
		if err != nil {
			return err
		}
		_, err = s.Request(ctx, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}})
		if s.Close(); !errors.Is(err, kerr.UnsupportedSaslMechanism) {
			return s.explain("log in", err)
		}
	}
	return links.Errorf(core.Invalid, "the source's listener does not offer the SASL mechanism %s", mechanismNames)
}

// source is a client of the source cluster. It opens connections on demand.
type source struct {
	*kgo.Client
	config *config
}

func newSource(m *links.Manager, c *config, options ...kgo.Opt) (*source, error) {
	seeds, useTLS, seedsErr := c.seeds()
	mechanisms, saslErr := c.mechanisms()
	dialer, dialerErr := m.Dialer(c.Security)
	if err := cmp.Or(seedsErr, saslErr, dialerErr); err != nil {
		return nil, err
	}
	dialer.AcceptCommonName = true
	versions := kversion.Stable()
	// Later versions identify topics by ID, which not every source has.
	versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 11)
	versions.SetMaxKeyVersion(kmsg.Fetch.Int16(), 12)
	versions.SetMaxKeyVersion(kmsg.OffsetFetch.Int16(), 9)
	versions.SetMaxKeyVersion(kmsg.StreamsGroupDescribe.Int16(), 0)
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		conn, err := dialer.Dial(ctx, address, useTLS)
		if err != nil {
			return nil, dialError{&net.OpError{Op: "dial", Err: err}}
		}
		return conn, nil
	}
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(seeds...), kgo.Dialer(dial), kgo.SASL(mechanisms...),
		kgo.ClientID(clientID), kgo.MaxVersions(versions), kgo.RetryTimeout(retryTimeout), kgo.DisableClientMetrics(),
		kgo.MetadataMinAge(time.Second), kgo.BrokerMaxReadBytes(core.EntryBytesMax))...)
	return &source{client, c}, err
}

// dialError means that a request was not sent. It wraps an OpError, on which the client tries another broker.
type dialError struct{ op *net.OpError }

func (e dialError) Error() string { return e.op.Err.Error() }
func (e dialError) Unwrap() error { return e.op }

// explain returns an error for users, whose text is the same for every attempt that fails in the same way.
func (s *source) explain(action string, err error) error {
	var dial dialError
	var code *kerr.Error
	switch {
	case err == nil:
		return nil
	case errors.As(err, &dial):
		return dial.op.Err
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return links.Errorf(core.Invalid, "the source refused the login of user %q with %s; check the password, "+
			"or select another SASL mechanism with --from-mechanism", s.config.User, cmp.Or(s.config.Mechanism, "SASL"))
	case errors.Is(err, kerr.UnsupportedSaslMechanism), errors.Is(err, kerr.IllegalSaslState):
		return links.Errorf(core.Invalid, "the source's listener does not offer the SASL mechanism %s",
			cmp.Or(s.config.Mechanism, mechanismNames))
	case errors.As(err, new(*kgo.ErrFirstReadEOF)):
		return links.Errorf(core.Unavailable, "the source closed the connection; check whether its listener requires "+
			"TLS (%s://) or a login (--from-user)", tlsScheme)
	case strings.Contains(err.Error(), "response size"): // the library has no type for these errors
		return links.Errorf(core.Unavailable, "the source's response is not in Kafka's protocol, or exceeds %d MiB; "+
			"check that the address is a Kafka listener, and whether it requires TLS (%s://)", core.EntryBytesMax>>20, tlsScheme)
	case errors.As(err, &code) && strings.HasSuffix(code.Message, "AUTHORIZATION_FAILED"):
		return links.Errorf(core.Invalid, "user %q is not allowed to %s on the source (%s)",
			cmp.Or(s.config.User, "ANONYMOUS"), action, code.Message)
	case code != nil:
		return links.Errorf(core.Unavailable, "failed to %s on the source: %s", action, code.Message)
	}
	return links.Errorf(core.Unavailable, "failed to %s on the source: %v", action, links.Cause(err))
}

// request sends q to the brokers that are responsible for it. action describes it in an error.
func request[R kmsg.Response](ctx context.Context, s *source, action string, q kmsg.Request) (R, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	response, err := s.Request(ctx, q)
	r, _ := response.(R)
	return r, s.explain(action, err)
}

// metadata describes the brokers and the named topics, or all topics if names is nil.
func (s *source) metadata(ctx context.Context, names []string) (*kmsg.MetadataResponse, error) {
	q := kmsg.NewPtrMetadataRequest()
	if names != nil {
		q.Topics = []kmsg.MetadataRequestTopic{}
	}
	for _, name := range names {
		q.Topics = append(q.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	r, err := request[*kmsg.MetadataResponse](ctx, s, "list topics", q)
	switch {
	case err != nil:
		return nil, err
	case r.ClusterID == nil || *r.ClusterID == "":
		return nil, links.Errorf(core.Unavailable, "the source does not report a cluster ID")
	case s.config.ClusterID != "" && *r.ClusterID != s.config.ClusterID:
		return nil, links.Errorf(core.Invalid, "the address belongs to cluster %q, but the link's source is cluster %q",
			*r.ClusterID, s.config.ClusterID)
	}
	return r, nil
}

type topicPartition struct {
	topic string
	index int32
}

func (tp topicPartition) String() string {
	return fmt.Sprintf("topic %q, partition %d", tp.topic, tp.index)
}

// offsetKind selects the offset that listOffsets returns.
type offsetKind int

const (
	startOffset offsetKind = iota
	endOffset
	writtenOffset // the end, including records that the leader has not yet replicated
	stableOffset  // the end, or the start of the first open transaction
)

// debuggingReplicaID makes a broker report the end of its log instead of the high watermark.
const debuggingReplicaID = -2

// listOffsets returns the offsets of the partitions. The error is nil only if it returns all of them.
func (s *source) listOffsets(ctx context.Context, kind offsetKind, partitions []topicPartition) (
	map[topicPartition]core.Offset, error) {
	offsets := map[topicPartition]core.Offset{}
	if len(partitions) == 0 {
		return offsets, nil
	}
	q, p := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
	p.Timestamp = -1
	switch kind {
	case startOffset:
		p.Timestamp = -2
	case writtenOffset:
		q.ReplicaID = debuggingReplicaID
	case stableOffset:
		q.IsolationLevel = 1
	}
	byTopic := map[string][]kmsg.ListOffsetsRequestTopicPartition{}
	for _, tp := range partitions {
		p.Partition = tp.index
		byTopic[tp.topic] = append(byTopic[tp.topic], p)
	}
	for topic, ps := range byTopic {
		q.Topics = append(q.Topics, kmsg.ListOffsetsRequestTopic{Topic: topic, Partitions: ps})
	}
	r, err := request[*kmsg.ListOffsetsResponse](ctx, s, "list offsets", q)
	if r == nil {
		return offsets, err
	}
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			tp := topicPartition{t.Topic, p.Partition}
			if p.ErrorCode != 0 {
				err = cmp.Or(err, s.explain("list the offsets of "+tp.String(), kerr.ErrorForCode(p.ErrorCode)))
			} else if p.Offset >= 0 {
				offsets[tp] = core.Offset(p.Offset)
			}
		}
	}
	if err == nil && len(offsets) < len(partitions) {
		err = links.Errorf(core.Unavailable, "the source did not list the offsets of all partitions")
	}
	return offsets, err
}
