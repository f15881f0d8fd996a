package mqtt

import (
	"encoding/json"
	"errors"
	"net"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/settings"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	amqp "trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth/oauth"
)

// The global parameters that assign clients to virtual hosts.
const (
	vhostsByCertificate = "mqtt_default_vhosts"
	vhostsByPort        = "mqtt_port_to_vhost_mapping"
)

// credentials are what a client logs in with.
type credentials struct {
	mechanism string
	response  []byte
	vhost     string
}

func plain(user string, password []byte) []byte {
	return append([]byte("\x00"+user+"\x00"), password...)
}

// credentials decides how a client logs in, and to which virtual host, as RabbitMQ does.
func (c *conn) credentials(p *wire.Connect) (credentials, error) {
	config, info := &c.server.settings, c.wire.Info()
	subject := acl.CertificateName(info.TLS, acl.DistinguishedName)
	named, user := c.splitUsername(p.Username.Value, p.Password.Value)
	cr := credentials{mechanism: "PLAIN", vhost: c.chooseVHost(subject, named)}
	switch {
	case p.Username.Present || p.Password.Present:
		cr.response = plain(user, p.Password.Value)
	case config.CertLogin && strings.Contains(c.Auth.Mechanisms(), "EXTERNAL"):
		cr.mechanism = "EXTERNAL"
	case config.AllowsAnonymous(info.Loopback()):
		cr.response = plain(config.AnonymousUser, []byte(config.AnonymousPassword))
	default:
		return cr, violation(wire.BadUsernameOrPassword, "a username and a password are required; see mqtt.allow_anonymous")
	}
	return cr, c.checkCertificateID(subject)
}

// splitUsername separates VHOST:USER. Like RabbitMQ, it splits at the last colon. If that gives no existing virtual host,
// the user's own name can contain colons, as a MAC address does.
func (c *conn) splitUsername(username string, password []byte) (vhost, user string) {
	last := strings.LastIndexByte(username, ':')
	if last < 0 {
		return "", username
	}
	end := last // of the longest prefix that is a virtual host
	for end >= 0 && !c.server.view.HasHost(username[:end]) {
		end = strings.LastIndexByte(username[:min(end, amqp.ShortMax+1)], ':')
	}
	gate := c.Broker().Gate()
	_, isLocal := gate.Account(username[end+1:])
	// The username is ignored with a token, so a misspelled virtual host would select the default one.
	if isToken := gate.OAuth() != nil && oauth.IsJWT(string(password)); isToken || !isLocal && !gate.HasBackends() {
		end = last
	}
	return username[:max(end, 0)], username[end+1:]
}

// chooseVHost returns the virtual host of a client. subject is that of its certificate, and named is the part of its
// username before the colon. Both can be empty.
func (c *conn) chooseVHost(subject, named string) string {
	var byCertificate, byPort string
	if local, ok := c.wire.Info().Local.(*net.TCPAddr); ok {
		byPort = c.server.assignedVHost(vhostsByPort, strconv.Itoa(local.Port))
	}
	order := []string{named, byPort}
	if subject != "" {
		byCertificate = c.server.assignedVHost(vhostsByCertificate, subject)
		order = []string{byCertificate, byPort, named}
	}
	for _, vhost := range order {
		if vhost != "" {
			return vhost
		}
	}
	return c.server.settings.VHost
}

// assignments caches a global parameter that maps names to virtual hosts. It can have an entry for each device.
type assignments struct {
	source []byte
	vhosts map[string]any
}

func (s *Server) assignedVHost(parameter, name string) string {
	for _, p := range s.view.GlobalParameters() {
		if p.Name != parameter || len(p.Value) == 0 {
			continue
		}
		cached, _ := s.assignments.Load(parameter)
		a, _ := cached.(*assignments)
		if a == nil || &a.source[0] != &p.Value[0] {
			a = &assignments{source: p.Value}
			_ = json.Unmarshal(p.Value, &a.vhosts) // an invalid value assigns nothing
			s.assignments.Store(parameter, a)
		}
		vhost, _ := a.vhosts[name].(string)
		return vhost
	}
	return ""
}

// checkCertificateID applies mqtt.ssl_cert_client_id_from to a client that has sent a certificate.
func (c *conn) checkCertificateID(subject string) error {
	config, state := &c.server.settings, c.wire.Info().TLS
	if config.CertClientIDFrom == "" || state == nil || len(state.VerifiedChains) == 0 {
		return nil
	}
	expected := subject
	if config.CertClientIDFrom == settings.AlternativeName {
		expected = acl.CertificateAlternativeName(state, config.CertSANType, config.CertSANIndex)
	}
	if c.clientID != expected {
		return violation(wire.ClientIDNotValid, "client ID %q differs from %q in the certificate", c.clientID, expected)
	}
	return nil
}

// login authenticates the client and opens its virtual host. It calls then on success, and otherwise closes the
// connection.
func (c *conn) login(cr credentials, then func()) {
	c.stage = loggingIn
	c.Auth.LoginWithClientID(cr.mechanism, cr.response, cr.vhost, c.clientID, func(err error) {
		if err != nil {
			c.refuseLogin(err)
			return
		}
		c.OpenVHost(cr.vhost, func(err error) {
			if err == nil {
				then()
				return
			}
			c.RecordRefusal("MQTT CONNECT", err)
			c.close(c.vhostRefusal(cr.vhost, err), textOf(err))
		})
	})
}

func (c *conn) refuseLogin(err error) {
	reason := wire.BadUsernameOrPassword
	if core.KindOf(err) == core.Unavailable {
		reason = wire.ServerUnavailable
	}
	c.closeAfterDelay(reason, "login was refused; see the broker's log")
}

func (c *conn) vhostRefusal(vhost string, err error) wire.Reason {
	e, _ := errors.AsType[*amqp.Error](err)
	switch {
	case e == nil || e.Code == amqp.ConnectionForced || core.KindOf(e.Cause) == core.Unavailable:
		return wire.ServerUnavailable
	case !c.server.view.HasHost(vhost):
		return wire.BadUsernameOrPassword
	case errors.Is(err, model.ErrConnectionLimit):
		return wire.QuotaExceeded
	}
	return wire.NotAuthorized
}
