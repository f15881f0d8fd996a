package management

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/model"
)

// changeNodes edits the state of the cluster's nodes. The first one answers.
func (s *stage) changeNodes(edit func(nodes []core.NodeInfo)) {
	nodes := s.core.Cluster().Nodes()
	edit(nodes)
	s.core.SetNodes(nodes)
}

func TestEveryHealthCheckCanFail(t *testing.T) {
	noMajority := func(s *stage) {
		s.changeNodes(func(n []core.NodeInfo) { n[0].Doubted, n[1].Silent, n[2].Silent = true, true, true })
	}
	oneDown := func(s *stage) { s.changeNodes(func(n []core.NodeInfo) { n[1].Alive = false }) }
	twoDown := func(s *stage) { s.changeNodes(func(n []core.NodeInfo) { n[1].Alive, n[2].Alive = false, false }) }
	draining := func(s *stage) { s.changeNodes(func(n []core.NodeInfo) { n[0].Draining = true }) }
	noMemory := func(s *stage) { s.api.o.Short = func() bool { return true } }
	noListener := func(s *stage) { s.api.o.TLS = nil }
	atLimit := func(s *stage) { s.api.f.SetLimits(amqp091.Options{ConnsMax: 1}); s.dial() }
	fullDisk := func(node int) func(*stage) {
		return func(s *stage) { s.changeNodes(func(n []core.NodeInfo) { n[node].Cramped = true }) }
	}
	const checks, leaders = "health/checks/", "health/checks/quorum-queues-without-elected-leaders/"
	faults := map[string][]func(*stage){
		checks + "alarms":                               {fullDisk(1), noMemory},
		checks + "local-alarms":                         {fullDisk(0), noMemory},
		checks + "virtual-hosts":                        {noMajority},
		checks + "port-listener/5671":                   {noListener},
		checks + "protocol-listener/amqps":              {noListener},
		checks + "node-is-quorum-critical":              {oneDown},
		checks + "node-is-mirror-sync-critical":         {twoDown},
		checks + "certificate-expiration/1/days":        {func(s *stage) { s.api.o.TLS[0].Cert = filepath.Join(t.TempDir(), "lost.pem") }},
		checks + "is-in-service":                        {noMajority, draining},
		checks + "ready-to-serve-clients":               {noMajority, draining, atLimit},
		checks + "below-node-connection-limit":          {atLimit},
		checks + "reached-target-cluster-size":          {oneDown},
		checks + "metadata-store/initialized":           {noMajority},
		checks + "metadata-store/initialized/with-data": {noMajority, func(s *stage) { s.want(204, "DELETE", "vhosts/%2F", nil) }},
		leaders + "all-vhosts":                          {twoDown},
		leaders + "all-vhosts/pattern/quorum":           {twoDown},
		leaders + "vhost/%2F":                           {twoDown},
		leaders + "vhost/%2F/pattern/quorum":            {twoDown},
		"healthchecks/node":                             {noMajority},
		"healthchecks/node/trine@node2":                 {oneDown},
		"aliveness-test/%2F": {noMajority, func(s *stage) {
			s.core.Fail(func(verb, _ string) error {
				if strings.EqualFold(verb, "append") {
					return &core.Error{Op: "append", Kind: core.Refused}
				}
				return nil
			})
		}},
	}
	for _, r := range (healthAPI{}).routes() {
		covered := false
		for path := range faults {
			covered = covered || fits(r.path, strings.Split(path, "/"))
		}
		if !covered {
			t.Errorf("no fault makes %s fail", r.path)
		}
	}
	for path, all := range faults {
		for i, fault := range all {
			t.Run(fmt.Sprint(path, "#", i), func(t *testing.T) {
				s := newStageWithUsers(t, fronttest.Nodes(3))
				s.changeNodes(func(n []core.NodeInfo) { n[1].Health.Reported, n[2].Health.Reported = true, true })
				s.api.o.TLS = []Secured{{Protocol: "amqp/ssl", At: "127.0.0.1:5671"}}
				s.want(201, "PUT", "policies/%2F/ha", object{"pattern": "^mirrored", "definition": object{"ha-mode": "all"}})
				s.want(201, "PUT", "queues/%2F/mirrored", object{"durable": true})
				s.want(201, "PUT", "queues/%2F/quorum", object{"durable": true, "arguments": object{"x-queue-type": "quorum"}})
				for _, q := range s.core.Streams().List("amqp/q/") { // the in-memory core does not add replicas by itself
					err := front.AwaitDone(t.Context(), func(done func(error)) {
						s.core.Cluster().Move(q.Name, []core.NodeID{1, 2, 3}, done)
					})
					s.must(err)
				}
				s.core.Idle()
				s.want(200, "GET", path, nil)
				fault(s)
				s.want(503, "GET", path, nil)
			})
		}
	}
}

func TestFieldsFollowTheStateOfTheNode(t *testing.T) {
	s := stageOn(t, fronttest.New(fronttest.RealTime(), fronttest.Nodes(3)), amqp091.Options{QueueType: "quorum"})
	s.api.o.Short = func() bool { return true }
	s.want(204, "PUT", "global-parameters/cluster_tags", object{"value": object{"region": "eu"}})
	ch := s.dial()
	_, err := ch.QueueDeclare("q", false, false, false, false, nil)
	s.must(err)
	_, err = ch.Consume("q", "", false, false, false, false, nil) // without a prefetch limit
	s.must(err)
	s.changeNodes(func(n []core.NodeInfo) { n[0].Draining, n[2].Alive = true, false })
	for _, c := range []struct {
		path, field string
		want        any
	}{
		{"nodes/trine@node1", "being_drained", true}, {"nodes/trine@node2", "being_drained", false},
		{"nodes/trine@node1", "mem_alarm", true},
		{"overview", "default_queue_type", "quorum"}, {"overview", "cluster_tags.region", "eu"},
		{"vhosts/%2F", "default_queue_type", "quorum"}, {"vhosts/%2F", "cluster_state.trine@node3", "nodedown"},
		{"queues/%2F/q", "consumer_capacity", 1.0},
	} {
		if got := dotted(s.get(c.path).(object), c.field); got != c.want {
			t.Errorf("%s: %s is %v, want %v", c.path, c.field, got, c.want)
		}
	}
	if used := s.get("deprecated-features/used").([]any); len(used) != 1 || used[0].(object)["name"] != "transient_nonexcl_queues" {
		t.Errorf("deprecated features in use: %v", used)
	}
}

func TestTLSDetailsUseRabbitMQsNames(t *testing.T) {
	name, err := asn1.Marshal(pkix.Name{CommonName: "ann"}.ToRDNSequence())
	if err != nil {
		t.Fatal(err)
	}
	cert := &x509.Certificate{RawSubject: name, RawIssuer: name, NotBefore: time.Unix(0, 0), NotAfter: time.Unix(86400, 0)}
	for want, state := range map[string]*tls.ConnectionState{
		"      ":                            nil,
		"tlsv1.3 any aes_256_gcm sha384   ": {Version: tls.VersionTLS13, CipherSuite: tls.TLS_AES_256_GCM_SHA384},
		"tlsv1.2 ecdhe_rsa aes_128_gcm sha256 CN=ann CN=ann 1970-01-01T00:00:00Z - 1970-01-02T00:00:00Z": {Version: tls.VersionTLS12,
			CipherSuite: tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, PeerCertificates: []*x509.Certificate{cert}},
	} {
		o := model.TLSDetails(state)
		got := fmt.Sprintln(o["ssl_protocol"], o["ssl_key_exchange"], o["ssl_cipher"], o["ssl_hash"],
			o["peer_cert_subject"], o["peer_cert_issuer"], o["peer_cert_validity"])
		if got != want+"\n" {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestUpdateSecretAcceptsAnySecretOfALocalUser(t *testing.T) {
	s := newStageWithUsers(t)
	s.dial()
	s.must(s.conn.UpdateSecret("not the password", "rotation"))
	_, err := s.conn.Channel()
	s.must(err)
	s.want(200, "GET", "whoami", nil) // the password is unchanged
}

func TestSamplesOfARestartedNodeDoNotShortenTheHistory(t *testing.T) {
	at := func(s int64, n uint64) sample { return sample{At: s * 1000, Value: [len(sample{}.Value)]uint64{n}} }
	sum := stat{Samples: []sample{at(15, 0), at(20, 1)}}
	sum.add(&stat{Samples: []sample{at(5, 100), at(10, 150), at(15, 200), at(20, 250)}})
	d := details(0, span{age: 20, every: 5}, sum.Samples, lengthOf[0])
	var got []any
	for _, one := range d["samples"].([]object) {
		got = append(got, one["sample"])
	}
	if fmt.Sprint(got) != "[251 200 150 100 100]" {
		t.Errorf("samples, newest first: %v", got)
	}
}
