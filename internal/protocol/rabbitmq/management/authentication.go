package management

import (
	"crypto/rand"
	"encoding/base64"
	"slices"

	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/model/login"
	"trine/internal/service/auth"
)

// loginAPI has the handlers for login attempts and password hashes.
type loginAPI struct{ *Server }

func (s loginAPI) routes() []route {
	return []route{
		{"GET", "auth/attempts/*", monitors, false, s.loginAttempts},
		{"GET", "auth/hash_password/*", administrators, false, s.hashPassword}, // see auth.RedactPath
	}
}

// loginCounts are a node's login attempts with one protocol since it started.
type loginCounts struct {
	Protocol  string `json:"protocol"`
	Total     uint64 `json:"auth_attempts"`
	Failed    uint64 `json:"auth_attempts_failed"`
	Succeeded uint64 `json:"auth_attempts_succeeded"`
}

func (s loginAPI) ownLogins() (all []loginCounts) {
	add := func(protocol string, counters ...*login.Counter) {
		sum := loginCounts{Protocol: protocol}
		for _, c := range counters {
			sum.Failed += c.Failed.Load()
			sum.Succeeded += c.Succeeded.Load()
		}
		sum.Total = sum.Failed + sum.Succeeded
		all = append(all, sum)
	}
	of := s.f.Logins
	add("amqp091", of(model.AMQP091))
	add("amqp10", of(model.AMQP10))
	add("http", &s.httpLogins)
	add("mqtt", of(model.MQTT310), of(model.MQTT311), of(model.MQTT50))
	add("stomp", of(model.STOMP10), of(model.STOMP11), of(model.STOMP12))
	add("stream", of(model.Stream))
	return all
}

func (s loginAPI) loginAttempts(c *call) (any, error) {
	n := s.ops.NodeNamed(c.arg(2))
	if n == nil {
		return nil, apijson.ErrNotFound
	}
	for _, p := range s.gather(c, "logins") {
		if p.Node == n.Node && p.Logins != nil {
			return slices.DeleteFunc(p.Logins, func(l loginCounts) bool { return l.Total == 0 }), nil
		}
	}
	return nil, apijson.Unavailable("node " + c.arg(2) + " is unreachable, does not serve AMQP, or runs a release that does not count logins")
}

func (s loginAPI) hashPassword(c *call) (any, error) {
	hash, err := auth.HashOf(c.arg(2), rand.Reader)
	if err != nil {
		return nil, err
	}
	return object{"ok": base64.StdEncoding.EncodeToString(hash.Salted)}, nil
}
