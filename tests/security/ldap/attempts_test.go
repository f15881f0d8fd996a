//go:build full

package ldap

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"
	amqp "github.com/rabbitmq/amqp091-go"

	"trine/internal/server/certtest"
	"trine/tests/support/nodes"
)

const (
	closedPort = "1"
	brokerName = "broker.example"
)

// comparison has what the attempts on both brokers share.
type comparison struct {
	setups            []*setup
	directory         *directory
	authority         *certtest.Authority
	certFile, keyFile string // of the brokers
	clientTLS         map[*attempt]*tls.Config
}

func newComparison(t *testing.T) *comparison {
	c := &comparison{setups: generateSetups(), authority: certtest.NewAuthority(t, "clients"), clientTLS: map[*attempt]*tls.Config{}}
	c.directory = startDirectoryWith(t, generatedEntries(c.setups), true)
	c.certFile, c.keyFile = c.authority.Sign(2, pkix.Name{CommonName: brokerName}, brokerName)
	roots := x509.NewCertPool()
	roots.AddCert(c.authority.Cert)
	for _, s := range c.setups {
		for _, a := range s.attempts {
			if a.usesCertificate() {
				pair := nodes.Must(tls.LoadX509KeyPair(c.authority.Sign(3, pkix.Name{CommonName: a.sentName()})))(t)
				c.clientTLS[a] = &tls.Config{RootCAs: roots, ServerName: brokerName, Certificates: []tls.Certificate{pair}}
			}
		}
	}
	return c
}

// run makes all attempts of a setup on the broker at host. It returns their outcomes by ID: what the broker has allowed,
// whether it has bound to the directory as the user, and its requests to the service.
func (c *comparison) run(host string, service *authService) map[string]string {
	attempts, before := service.setup.attempts, len(c.directory.Output())
	allowed := make([][]string, len(attempts))
	concurrently(len(attempts), func(i int) { allowed[i] = c.try(host, attempts[i]) })
	log, outcomes := strings.ToLower(c.directory.Output()[before:]), map[string]string{}
	for i, a := range attempts {
		parts := []string{fmt.Sprint("allowed ", allowed[i])}
		if strings.Contains(log, `bind dn="uid=`+a.id) {
			parts = append(parts, "bind")
		}
		outcomes[a.id] = strings.Join(append(parts, service.distinctRequests(a)...), " | ")
	}
	return outcomes
}

// try returns the operations that succeed before the first one fails.
func (c *comparison) try(host string, a *attempt) []string {
	if a.client == "http" {
		var who struct{ Tags []string }
		if nodes.API(host, "GET", a.sentName()+":"+a.sentPassword(), "whoami", nil, &who) != nil {
			return nil
		}
		slices.Sort(who.Tags)
		return []string{fmt.Sprintf("whoami:%q", strings.Join(slices.Compact(who.Tags), ","))} // RabbitMQ repeats tags
	}
	port, securePort, talk := "5672", "5671", tryAMQP
	if strings.HasPrefix(a.client, "mqtt") {
		port, securePort, talk = "1883", "8883", tryMQTT
	}
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}} // the requests to the service contain it
	var conn net.Conn
	var err error
	if a.usesCertificate() {
		conn, err = tls.DialWithDialer(dialer, "tcp", host+":"+securePort, c.clientTLS[a])
	} else {
		conn, err = dialer.Dial("tcp", host+":"+port)
	}
	if err != nil {
		return []string{"error: " + err.Error()}
	}
	defer conn.Close()
	defer time.AfterFunc(time.Minute, func() { conn.Close() }).Stop()
	return talk(conn, a)
}

// saslLogin is a mechanism with its response.
type saslLogin [2]string

func (s saslLogin) Mechanism() string { return s[0] }
func (s saslLogin) Response() string  { return s[1] }

func tryAMQP(conn net.Conn, a *attempt) (allowed []string) {
	response := map[string]string{
		"PLAIN":    "\x00" + a.sentName() + "\x00" + a.sentPassword(),
		"AMQPLAIN": "\x05LOGINS" + longString(a.sentName()) + "\x08PASSWORDS" + longString(a.sentPassword()),
		"EXTERNAL": "\x00guest\x00guest", // only the certificate may count
	}[a.client]
	c, err := amqp.Open(conn, amqp.Config{Vhost: "/", Locale: "en_US", SASL: []amqp.Authentication{saslLogin{a.client, response}}})
	if err != nil {
		return nil
	}
	defer c.Close()
	allowed = []string{"connect"}
	ch, err := c.Channel()
	if err != nil || ch.Confirm(false) != nil {
		return allowed
	}
	publish := func(m amqp.Publishing) bool {
		confirmation, err := ch.PublishWithDeferredConfirm("amq.topic", "a.b", false, false, m)
		return err == nil && confirmation.Wait()
	}
	switch {
	case !publish(amqp.Publishing{}):
		return allowed
	case ch.ExchangeDelete("absent", false, false) != nil:
		return append(allowed, "publish")
	case !publish(amqp.Publishing{UserId: "other"}):
		return append(allowed, "publish", "configure")
	}
	return append(allowed, "publish", "configure", "impersonate")
}

func longString(s string) string { return string([]byte{0, 0, byte(len(s) >> 8), byte(len(s))}) + s }

func tryMQTT(conn net.Conn, a *attempt) []string {
	exchange := func(p packets.ControlPacket) packets.ControlPacket {
		if p.Write(conn) != nil {
			return nil
		}
		reply, _ := packets.ReadPacket(conn) // nil after an error
		return reply
	}
	connect := packets.NewControlPacket(packets.Connect).(*packets.ConnectPacket)
	connect.ProtocolName, connect.ProtocolVersion, connect.CleanSession, connect.ClientIdentifier = "MQTT", 4, true, "id-"+a.id
	if !a.usesCertificate() {
		connect.UsernameFlag, connect.Username, connect.PasswordFlag, connect.Password = true, a.sentName(), true, []byte(a.sentPassword())
	}
	if ack, ok := exchange(connect).(*packets.ConnackPacket); !ok || ack.ReturnCode != packets.Accepted {
		return nil
	}
	publish := packets.NewControlPacket(packets.Publish).(*packets.PublishPacket)
	publish.Qos, publish.MessageID, publish.TopicName = 1, 1, "a/b"
	if _, ok := exchange(publish).(*packets.PubackPacket); !ok {
		return []string{"connect"}
	}
	return []string{"connect", "publish"}
}

// settings returns the setup as RabbitMQ's configuration file would have it, without LDAP queries.
func (c *comparison) settings(service *authService) map[string]string {
	s, all := service.setup, map[string]string{}
	setPair := func(name string, p backendPair) {
		if p.authn == p.authz {
			all[name] = p.authn
		} else {
			all[name+".authn"], all[name+".authz"] = p.authn, p.authz
		}
	}
	for i, p := range s.chain {
		if setPair(fmt.Sprint("auth_backends.", i+1), p); p.authn == "cache" || p.authz == "cache" {
			setPair("auth_cache.cached_backend", s.cached)
			all["auth_cache.cache_ttl"] = "600000"
		}
	}
	if s.uses("http") {
		all["auth_http.http_method"], all["auth_http.request_timeout"] = s.method, "60000"
		for _, path := range []string{"user", "vhost", "resource", "topic"} {
			all["auth_http."+path+"_path"] = service.url + "/" + path
		}
	}
	if s.uses("ldap") {
		for name, value := range c.directorySettings(s) {
			all["auth_ldap."+name] = value
		}
	}
	return all
}

func (c *comparison) directorySettings(s *setup) map[string]string {
	const pattern = "uid=${username}," + people
	all := map[string]string{"servers.1": c.directory.host, "port": plainPort, "timeout": "60000", "group_lookup_base": groups}
	if s.down == "ldap" {
		all["port"] = closedPort
	}
	switch s.lookup {
	case "pattern":
		all["user_dn_pattern"] = pattern
	case "before-bind":
		all["dn_lookup_bind.user_dn"], all["dn_lookup_bind.password"] = serviceDN, servicePassword
	case "after-bind":
		all["user_bind_pattern"] = pattern
	}
	if s.lookup != "pattern" {
		all["dn_lookup_attribute"], all["dn_lookup_base"] = "uid", people
	}
	if !s.asUser {
		all["other_bind.user_dn"], all["other_bind.password"] = serviceDN, servicePassword
	}
	return all
}
