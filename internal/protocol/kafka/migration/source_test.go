package migration

import (
	"context"
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/front/fronttest"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/produce"
	"trine/internal/server/certtest"
	"trine/internal/service/links"
	"trine/internal/util/outbound"
)

// fakeKafka is a source with one broker, named kafka.test.
type fakeKafka struct {
	tls          *tls.Config
	mechanisms   []string
	acls         []binding
	produceError int16
	streams      map[string]kmsg.StreamsGroupDescribeResponseGroup

	port int32
}

// start returns a driver that can reach the broker, and the configuration of a link from it.
func (k *fakeKafka) start(t *testing.T) (*Driver, *config) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	k.port = int32(listener.Addr().(*net.TCPAddr).Port)
	scheme := plainScheme
	if k.tls != nil {
		listener, scheme = tls.NewListener(listener, k.tls), tlsScheme
	}
	go func(listener net.Listener) {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go k.serve(conn)
		}
	}(listener)
	policy, err := (&outbound.Settings{Hosts: []string{"127.0.0.1"}}).Policy(nil)
	if err != nil {
		t.Fatal(err)
	}
	policy.Lookup = func(context.Context, string, string) ([]netip.Addr, error) {
		return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
	}
	d := &Driver{store: newStore(), Options: Options{ClusterID: func() string { return "local" },
		Links: links.NewManager(links.Options{Core: fronttest.New(), Policy: policy})}}
	return d, &config{From: []string{fmt.Sprintf("%s://kafka.test:%d", scheme, k.port)}, Security: links.Security{AllowPlaintext: true}}
}

func (k *fakeKafka) connect(t *testing.T) *source {
	d, c := k.start(t)
	s, err := newSource(d.Links, c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

func (k *fakeKafka) serve(conn net.Conn) {
	defer conn.Close()
	for size := make([]byte, 4); ; {
		if _, err := io.ReadFull(conn, size); err != nil {
			return
		}
		in := kbin.Reader{Src: make([]byte, binary.BigEndian.Uint32(size))}
		_, _ = io.ReadFull(conn, in.Src)
		q := kmsg.RequestForKey(in.Int16())
		q.SetVersion(in.Int16())
		out := kbin.AppendInt32(make([]byte, 4), in.Int32())
		if in.NullableString(); q.IsFlexible() {
			kmsg.SkipTags(&in)
			if q.Key() != kmsg.ApiVersions.Int16() {
				out = append(out, 0)
			}
		}
		if q.ReadFrom(in.Src) != nil {
			return
		}
		r := k.answer(q)
		r.SetVersion(q.GetVersion())
		out = r.AppendTo(out)
		binary.BigEndian.PutUint32(out, uint32(len(out)-4))
		_, _ = conn.Write(out)
		if handshake, ok := r.(*kmsg.SASLHandshakeResponse); ok && handshake.ErrorCode != 0 {
			return
		}
	}
}

func (k *fakeKafka) answer(request kmsg.Request) kmsg.Response {
	switch q := request.(type) {
	case *kmsg.ApiVersionsRequest:
		r := kmsg.NewPtrApiVersionsResponse()
		for key := range kmsg.StreamsGroupDescribe.Int16() + 1 {
			if known := kmsg.RequestForKey(key); known != nil {
				r.ApiKeys = append(r.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key, MaxVersion: known.MaxVersion()})
			}
		}
		return r
	case *kmsg.SASLHandshakeRequest:
		if !slices.Contains(k.mechanisms, q.Mechanism) {
			return &kmsg.SASLHandshakeResponse{ErrorCode: errcode.UnsupportedSaslMechanism, SupportedMechanisms: k.mechanisms}
		}
	case *kmsg.SASLAuthenticateRequest:
		if string(q.SASLAuthBytes) != "\x00link\x00secret" {
			return &kmsg.SASLAuthenticateResponse{ErrorCode: errcode.SaslAuthenticationFailed}
		}
	case *kmsg.MetadataRequest:
		return &kmsg.MetadataResponse{ClusterID: new("source"), Brokers: []kmsg.MetadataResponseBroker{{Host: "kafka.test", Port: k.port}}}
	case *kmsg.DescribeACLsRequest:
		r := &kmsg.DescribeACLsResponse{}
		for _, b := range k.acls {
			r.Resources = append(r.Resources, kmsg.DescribeACLsResponseResource{ResourceType: b.resource, ResourceName: b.name,
				ResourcePatternType: b.pattern, ACLs: []kmsg.DescribeACLsResponseResourceACL{
					{Principal: b.principal, Host: b.host, Operation: b.operation, PermissionType: b.permission}}})
		}
		return r
	case *kmsg.ProduceRequest:
		return &kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{
			{Topic: q.Topics[0].Topic, Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: k.produceError}}}}}
	case *kmsg.FindCoordinatorRequest:
		r := &kmsg.FindCoordinatorResponse{}
		for _, group := range q.CoordinatorKeys {
			r.Coordinators = append(r.Coordinators, kmsg.FindCoordinatorResponseCoordinator{Key: group, Host: "kafka.test", Port: k.port})
		}
		return r
	case *kmsg.DescribeGroupsRequest:
		r := &kmsg.DescribeGroupsResponse{}
		for _, group := range q.Groups {
			r.Groups = append(r.Groups, kmsg.DescribeGroupsResponseGroup{Group: group, ErrorCode: errcode.GroupIDNotFound})
		}
		return r
	case *kmsg.ConsumerGroupDescribeRequest:
		r := &kmsg.ConsumerGroupDescribeResponse{}
		for _, group := range q.Groups {
			r.Groups = append(r.Groups, kmsg.ConsumerGroupDescribeResponseGroup{Group: group, ErrorCode: errcode.GroupIDNotFound})
		}
		return r
	case *kmsg.StreamsGroupDescribeRequest:
		r := &kmsg.StreamsGroupDescribeResponse{}
		for _, group := range q.Groups {
			described, found := k.streams[group]
			if described.Group = group; !found {
				described.ErrorCode = errcode.GroupIDNotFound
			}
			r.Groups = append(r.Groups, described)
		}
		return r
	case *kmsg.OffsetFetchRequest:
		r := &kmsg.OffsetFetchResponse{}
		for _, g := range q.Groups {
			r.Groups = append(r.Groups, kmsg.OffsetFetchResponseGroup{Group: g.Group})
		}
		return r
	}
	return request.ResponseKind()
}

func TestLoginDetectsTheMechanism(t *testing.T) {
	for offered, want := range map[string]string{
		"GSSAPI PLAIN":        "<nil>",
		"PLAIN SCRAM-SHA-256": "with SCRAM-SHA-256; check the password, or select another SASL mechanism with --from-mechanism",
		"GSSAPI":              "does not offer the SASL mechanism PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512",
	} {
		d, c := (&fakeKafka{mechanisms: strings.Fields(offered)}).start(t)
		c.User, c.Password = "link", "secret"
		if err := d.login(t.Context(), c); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", offered, err, want)
		}
	}
}

func TestUpdateDetectsTheMechanismAgain(t *testing.T) {
	d, c := (&fakeKafka{mechanisms: []string{"PLAIN"}}).start(t)
	c.User, c.Password, c.Mechanism = "link", "secret", "SCRAM-SHA-512"
	for _, c.MechanismDetected = range []bool{false, true} {
		if _, err := d.Update(t.Context(), links.Link{Config: marshal(c)}, links.Spec{}); (err == nil) != c.MechanismDetected {
			t.Errorf("detected %t: got the error %v", c.MechanismDetected, err)
		}
	}
}

func TestLoginAcceptsTheHostInTheCommonName(t *testing.T) {
	ca := certtest.NewAuthority(t, "test")
	cert, err := tls.LoadX509KeyPair(ca.Sign(2, pkix.Name{CommonName: "kafka.test"}))
	if err != nil {
		t.Fatal(err)
	}
	d, c := (&fakeKafka{tls: &tls.Config{Certificates: []tls.Certificate{cert}}}).start(t)
	pem, _ := os.ReadFile(ca.File)
	c.Security.CA = string(pem)
	if err := d.login(t.Context(), c); err != nil {
		t.Error(err)
	}
}

func TestMembersOfStreamsGroupsAreFound(t *testing.T) {
	topology := &kmsg.StreamsGroupDescribeResponseGroupTopology{
		Subtopologies: []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{{SourceTopics: []string{"orders"}}}}
	s := (&fakeKafka{streams: map[string]kmsg.StreamsGroupDescribeResponseGroup{
		"running": {Topology: topology, Members: make([]kmsg.StreamsGroupDescribeResponseGroupMember, 2)},
		"stopped": {Topology: topology},
		"hidden":  {ErrorCode: errcode.TopicAuthorizationFailed},
	}}).connect(t)
	want := map[string]string{"running": "2 map[orders:true] <nil>", "stopped": "0 map[] <nil>", "missing": "0 map[] <nil>",
		"hidden": "TOPIC_AUTHORIZATION_FAILED"}
	for name, g := range s.describeGroups(t.Context(), []string{"running", "stopped", "hidden", "missing"}) {
		if got := fmt.Sprint(g.members, g.topics, g.err); !strings.Contains(got, want[name]) {
			t.Errorf("group %s: got %q, want %q", name, got, want[name])
		}
	}
}

func TestTopicWithoutACLsIsNotFenced(t *testing.T) {
	allow := func(resource kmsg.ACLResourceType, prefix string) binding {
		return binding{resource, prefix, kmsg.ACLResourcePatternTypePrefixed, "User:app", wildcard, kmsg.ACLOperationAll, kmsg.ACLPermissionTypeAllow}
	}
	k := &fakeKafka{acls: []binding{allow(kmsg.ACLResourceTypeTopic, "guard"), allow(kmsg.ACLResourceTypeGroup, "open")}}
	plan := &cutoverPlan{topics: []topicState{{name: "guarded"}, {name: "open"}}}
	if err := (&runner{source: k.connect(t)}).planFences(t.Context(), plan); err != nil {
		t.Fatal(err)
	}
	if fenced := fencedNames(plan.topics); !slices.Equal(fenced, []string{"guarded"}) || len(plan.SourceChanges) != 1 ||
		!strings.Contains(fmt.Sprint(plan.Warnings), `continues to accept writes to topics without any ACL, such as "open"`) {
		t.Errorf("fenced %q with the changes %q and the warnings %q", fenced, plan.SourceChanges, plan.Warnings)
	}
}

func TestUnenforcedFenceIsReported(t *testing.T) {
	for code, want := range map[int16]string{
		errcode.TopicAuthorizationFailed: "<nil>",
		errcode.UnknownTopicOrPartition:  `still accepts writes to topic "orders"`,
	} {
		err := (&fakeKafka{produceError: code}).connect(t).probeFences(t.Context(), []string{"orders"}, 1)
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("error code %d: got %v, want %q", code, err, want)
		}
	}
}

func TestMissingIdempotentWriteIsNamed(t *testing.T) {
	k := &fakeKafka{produceError: errcode.ClusterAuthorizationFailed}
	s := k.connect(t)
	b := &pendingBatch{ForwardedBatch: &produce.ForwardedBatch{Topic: "orders"}}
	(&forwarder{config: s.config}).produce(t.Context(), s, 0, map[topicPartition]*pendingBatch{{"orders", 0}: b}, time.Minute)
	if b.Code != k.produceError || !strings.Contains(b.Message, "IdempotentWrite") {
		t.Errorf("got the code %d and the message %q", b.Code, b.Message)
	}
}

func TestGroupThatLeftTheSourceAgainIsNoProblem(t *testing.T) {
	r, state := &runner{}, groupState{Moved: true, Sum: 10}
	g := &trackedGroup{sourceGroup: sourceGroup{members: 1, offsets: map[topicPartition]committedOffset{{"orders", 0}: {offset: 30}}}}
	if report := r.reappearance(g, state); report.problem == "" {
		t.Error("a group with members on the source has no problem")
	}
	g.members = 0
	if report := r.reappearance(g, state); report.problem != "" || !report.movedTwice {
		t.Errorf("after it has left: %+v", report)
	}
}
