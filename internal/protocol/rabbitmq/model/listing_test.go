package model

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth/authtest"
)

// counts formats the counters that are not 0.
func counts(tallied topology.Tallied) string {
	all := map[string]uint64{}
	for i, name := range []string{"published", "routed", "confirmed", "returned", "dropped", "delivered", "delivered-no-ack", "got",
		"got-no-ack", "empty", "redelivered", "acked"} {
		all[name] = tallied[i]
	}
	return nonzero(all)
}

func TestMessagesAreCountedOnce(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; queue r x-queue-type=quorum; queue s x-queue-type=stream; exchange x direct; bind x q k; bind x r k; bind x s k")
		release := f.delayNext("append")
		c.must("publish x k a size=10")
		f.advance(1000)
		release(nil)
		c.must("publish x k b unconfirmed; publish x k c transactional; publish x - d mandatory; publish x - e; publish x - f unconfirmed")
		f.failNext("append", failure(core.Unavailable))
		c.must("publish - q g; consume q credit=2; ack 0; return 1; detach; consume q no-ack credit=1; ack 1; consume r get credit=1; " +
			"consume r get no-ack credit=2")
		c.cs.CountEmptyGet()
		c.read("s", fromFirst, "a", "b", "c")
		c.CountRelayed(100)
		const channel = "acked:1 confirmed:3 delivered-no-ack:1 delivered:5 dropped:2 empty:1 got-no-ack:2 got:1 published:7 redelivered:1 returned:1"
		f.equal("traffic", f.b.opts.Traffic.Total(), "{{9 36} {9 36}}")
		f.equal("seconds of commits and sizes", []any{f.b.opts.Traffic.Commits().Seconds, f.b.opts.Traffic.Sizes().Bytes}, "[1 16]")
		var channels []string
		f.b.CollectCounters(func(conn uint64, number int, totals *topology.Tallied) {
			channels = append(channels, fmt.Sprint(conn, number, " ", counts(*totals)))
		})
		f.expect("channels", channels, "1 1 "+channel)
		f.equal("publishers and consumers", f.b.Activity()[AMQP091], "{1 2}")
		info := f.b.Publishers(AMQP091)[0]
		f.equal("publisher", []uint64{info.Published, info.Confirmed, info.Refused}, "[7 4 1]")
		c.must("publish x - h unconfirmed")
		c.disconnect()
		total := f.b.Counters(AMQP091)
		f.equal("totals", counts(f.b.Counted()), "acked:1 confirmed:3 delivered-no-ack:101 delivered:5 dropped:3 * published:8 *")
		f.equal("routed, confirmable, sizes", []uint64{total.Routed, total.Confirmable, total.Sizes.Bytes, total.Sizes.Counts[0]}, "[10 4 17 8]")
		for i, want := range []string{"acked:1 delivered-no-ack:1 delivered:2 redelivered:1", "empty:1 got-no-ack:2 got:1", "delivered:3"} {
			f.equal(QueueTypes[i], counts(total.ByQueueType[i]), want)
		}
		f.equal("queue", counts(f.queue("q").Tally.Read()), "acked:1 delivered-no-ack:1 delivered:2 published:4 redelivered:1")
		f.equal("exchange", counts(f.b.view.Exchange("/", "x").Tally.Read()), "published:7 routed:9")
		f.equal("opened connections and channels", []uint64{f.b.churn.ConnectionsOpened.Load(), f.b.churn.ChannelsOpened.Load()}, "[1 1]")
	})
}

func TestPipelineReportsWhatIsInFlight(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q")
		c.call(func() {
			c.start("publish - q a unconfirmed; publish - q b unconfirmed; publish - q c")
			c.note(fmt.Sprint(c.Pipeline()))
			c.CountSettlement(6)
			c.CountSettlement(5)
			c.note(fmt.Sprint(c.Pipeline()))
			c.note(fmt.Sprint(c.Pipeline()))
		}, "3 1", "2 7", "0 0", "c accepted")
	})
}

func TestListingsShowOpenConnectionsAndTheirParts(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.Properties, c.unacknowledged, c.out.B = argumentsOf("connection_name=billing product=lib version=v2 client_id=no"), 2, make([]byte, 7)
		c.must("queue q x-single-active-consumer=true x-consumer-timeout=5; queue s x-queue-type=stream; consume q get; consume q")
		c.call(func() { c.cs.Stop(0) })
		c.must("consume q tag=one")
		c.openChannel(2)
		amqp10, stream, mqtt, closing := f.connect(AMQP10, "bob"), f.connect(Stream, "bob"), f.connect(MQTT311, "bob"), f.connect(AMQP091, "bob")
		amqp10.ContainerID, mqtt.Properties, mqtt.socket.Local = "box", argumentsOf("client_id=sensor"), &net.UnixAddr{Name: "pipe"}
		stream.unacknowledged = 1
		stream.must("subscribe s no-ack tag=two")
		closing.BeginClose()
		f.dial(AMQP091)
		f.connect(AMQP10, "bob").disconnect()
		defer f.delayNext("append")(nil)
		c.do("publish - q a")

		var all []string
		for _, info := range f.b.Connections() {
			info.Name, info.Properties = "", nil
			all = append(all, nonzero(info))
		}
		f.expect("connections", all, "Channels:2 Client:127.0.0.1:4001 HeartbeatS:60 Host:127.0.0.1 ID:1 Mechanism:PLAIN PeerHost:127.0.0.1 "+
			"PeerPort:4001 Pending:7 Port:5672 Sent:9 Since:1767225600000 State:running User:ann VHost:/",
			"Channels:1 * ContainerID:box *", "Client:* Protocol:2 *", "Channels:1 * ClientID:sensor * Host:pipe *")
		all = nil
		for _, info := range append(f.b.Channels(), f.b.Sessions(amqp10.Name())...) {
			all = append(all, fmt.Sprint(info.Name(), " ", info.Consumers, info.Unconfirmed, info.Unacked, info.Detailed))
		}
		f.expect("channels", all, "127.0.0.1:4001 -> 127.0.0.1:5672 (1) 1 0 2 false", "*:4001 * (2) 0 1 2 false", "*:4002 * (1) 0 0 0 true")
		f.equal("sessions of another protocol", f.b.Sessions(c.Name()), "[]")
		consumers := map[string]string{}
		for _, info := range f.b.Consumers() {
			consumers[info.Tag] = fmt.Sprint(info.Queue, " ", info.Single, info.Acks, info.TimeoutMs, info.Arguments)
		}
		f.equal("consumers", consumers, "map[one:q true true 5 map[tag:one] two:s false false 1800000 map[tag:two]]")
		f.equal("connections, channels, consumers", fmt.Sprint(f.b.Sizes()), "4 2 2")
		f.equal("activity", f.b.Activity(), "[{1 1} {1 0} {1 1} {0 0} {0 0} {0 0} {0 0} {1 0} {0 0}]")
		for conn, want := range map[*conn]string{c: "Name:billing Reads:[*,*,*] Since:1767225600000 Software:lib v2 Unacked:4 User:ann VHost:/",
			amqp10: "Name:box Since:* User:bob VHost:/ Variant:1.0", mqtt: "Name:sensor *", stream: `Reads:[{"name":"s","tag":"two",*}] Since:1767225600000 User:*`} {
			var info socket.Client
			conn.Tell(&info)
			f.equal("client", nonzero(info), want)
		}
		f.equal("has unacknowledged messages", []bool{c.Holds(), amqp10.Holds()}, "[true false]")
		for range 10 {
			f.connect(AMQP091, "ann")
		}
		f.equal("channels are sorted", slices.IsSortedFunc(f.b.Channels(), func(a, b ChannelInfo) int { return strings.Compare(a.Name(), b.Name()) }), true)
		info := socket.Client{Reads: make([]socket.Reading, socket.ReadsMax-1)}
		c.event(func() { c.Flow.SetPace(c.Now(), socket.Short) })
		f.advance(1000)
		c.Tell(&info)
		f.equal("reads and paused", []any{len(info.Reads), info.Paused}, []any{socket.ReadsMax, true})
	})
}

func TestClusterNameTellsClustersApart(t *testing.T) {
	id := ""
	run(t, func(f *fixture, c *conn) {
		f.equal("name without an ID", f.b.UniqueName(), "trine")
		id = "0123456789"
		f.put(core.Change{Key: topology.GlobalKey("other"), Value: []byte(`"x"`)}, core.Change{Key: topology.GlobalKey(ClusterNameKey), Value: []byte("5")})
		f.equal("properties", f.b.ServerProperties(AMQP10), "[{cluster_name trine-01234567} * {information Trine AMQP 1.0 broker} * {version 4.3.0}]")
		f.put(core.Change{Key: topology.GlobalKey(ClusterNameKey), Value: []byte(`"east"`)})
		f.equal("chosen name", f.b.UniqueName(), "east")
		f.equal("defaults", fmt.Sprint(f.b.FrameMax(), *c.Limits, f.b.DefaultQueueType(), f.b.DefaultVHost()), "131072 {16777216 2047 64 256 60 0}classic/")
		first := f.b.GenerateName("")
		f.equal("names differ", f.b.GenerateName("") != first, true)
	}, func(_ *fixture, o *Options) { o.ClusterID = func() string { return id } })
}

func TestTLSDetailsHaveRabbitMQsNames(t *testing.T) {
	name := func(cn string) []byte { return authtest.Must(asn1.Marshal(pkix.Name{CommonName: cn}.ToRDNSequence())) }
	certificate := &x509.Certificate{RawSubject: name("ann"), RawIssuer: name("ca"), NotBefore: time.Unix(0, 0), NotAfter: time.Unix(60, 0)}
	for state, want := range map[*tls.ConnectionState]string{
		nil: "",
		{Version: tls.VersionTLS13, CipherSuite: tls.TLS_AES_128_GCM_SHA256}: "ssl_cipher:aes_128_gcm ssl_hash:sha256 ssl_key_exchange:any ssl_protocol:tlsv1.3",
		{Version: tls.VersionTLS12, CipherSuite: tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, PeerCertificates: []*x509.Certificate{certificate}}: "" +
			"peer_cert_issuer:CN=ca peer_cert_subject:CN=ann peer_cert_validity:1970-01-01T00:00:00Z - 1970-01-01T00:01:00Z " +
			"ssl_cipher:aes_256_gcm ssl_hash:sha384 ssl_key_exchange:ecdhe_rsa ssl_protocol:tlsv1.2",
	} {
		equal(t, "details", nonzero(TLSDetails(state)), want)
	}
	equal(t, "truncated name", distinguishedName(certificate.RawSubject[:5]), "")
}

func TestZeroOptionsSelectTheDefaults(t *testing.T) {
	var o Options
	o.setDefaults()
	equal(t, "log, clock, budget", []any{o.Log != nil, o.Clock != nil, o.Budget.Max()}, []any{true, true, socket.NodeBytesMax})
}
