package acls

import (
	"context"
	"net"
	"net/netip"

	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/service/auth"
)

// LoginCheck is the body of a request that checks a login. Its query string is a Selector.
type LoginCheck struct {
	Password string `json:"password"`
}

// Login explains the result of a login.
type Login struct {
	Allowed  bool                 `json:"allowed"`
	Reason   string               `json:"reason,omitempty"`
	Backends []auth.BackendResult `json:"backends"`
	Groups   []string             `json:"groups,omitempty"`
	Tags     []string             `json:"tags,omitempty"`
}

// CheckLogin logs in as the selected user, and then checks the selected permissions, if there are any.
func CheckLogin(ctx context.Context, g *auth.Gate, s *Selector, password string) (*Checked, error) {
	if err := s.validate("effect", "id", "resource_type", "oauth"); err != nil {
		return nil, err
	}
	users := s.users()
	if len(users) != 1 || len(s.Hosts) > 1 {
		return nil, invalid("specify exactly one user, and at most one host")
	}
	var needs []auth.Need
	var err error
	if len(s.resources())+len(s.Queues)+len(s.Exchanges)+len(s.Operations) > 0 || s.VHost != "" || s.Producer || s.Consumer {
		if needs, err = s.needs(); err != nil {
			return nil, err
		}
	}
	if len(needs) > rulesMax {
		return nil, invalid("too many permissions in one request (maximum %d)", rulesMax)
	}
	var from netip.Addr
	if len(s.Hosts) == 1 {
		if from, err = netip.ParseAddr(s.Hosts[0]); err != nil {
			return nil, invalid("invalid host %q (use the IP address of the client)", s.Hosts[0])
		}
	}
	who, results, err := g.ExplainLogin(ctx, auth.Credentials{User: users[0], Password: password},
		socket.Info{Remote: &net.TCPAddr{IP: from.AsSlice()}})
	result := &Checked{Allowed: err == nil, Decisions: []Decision{}, Login: &Login{Allowed: err == nil, Backends: results}}
	if err != nil {
		result.Login.Reason = events.Why(err)
		return result, nil
	}
	rules, who := g.Snapshot(), who.ForClient("").Blocking(ctx)
	account, _ := rules.AccountOf(who)
	if result.Login.Tags = account.Tags; who.Identity != nil {
		result.Login.Groups = who.Identity.Groups
	}
	for _, need := range needs {
		d := decide(rules, who, need)
		result.Decisions, result.Allowed = append(result.Decisions, d), result.Allowed && d.Allowed
	}
	return result, nil
}
