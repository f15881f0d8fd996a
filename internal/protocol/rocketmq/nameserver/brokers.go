package nameserver

import (
	"encoding/json"
	"strconv"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/nameserver/route"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/wire"
)

// registerBroker registers an external broker and its topics. The response names a slave's master, and the ordered topics.
func (s *Server) registerBroker(c *remoting.Conn, now core.Now) {
	r, err := route.Read(&c.Cmd)
	if err == nil && s.own != nil && s.own.view.HasGroup(r.Name) {
		err = &core.Error{Op: "register broker", Name: r.Name, Kind: core.Exist,
			Detail: "the broker name is already in use in this cluster"}
	}
	var master route.Answer
	if err == nil {
		s.with(now, func(t *route.Table) { master, err = t.Register(now.Mono, c.W.Info().ID, r) })
	}
	if err != nil {
		c.Fail(wire.SystemError, err.Error())
		return
	}
	w := c.Answer(wire.Success, "")
	if master.Master != "" {
		w.Str("masterAddr", master.Master)
		w.Str("haServerAddr", master.HA)
	}
	c.EndBody(s.tableOf(orders))
}

// unregisterBroker removes an external broker.
func (s *Server) unregisterBroker(c *remoting.Conn, now core.Now) {
	s.with(now, func(t *route.Table) { t.Unregister(c.Cmd.Str("brokerName"), c.Cmd.Str("brokerAddr")) })
	c.OK()
}

// heard notes that the broker that asks lives.
func (s *Server) heard(c *remoting.Conn, now core.Now) (v route.Version, known bool) {
	s.with(now, func(t *route.Table) {
		v, known = t.Heard(now.Mono, c.Cmd.Str("clusterName"), c.Cmd.Str("brokerAddr"))
	})
	return v, known
}

// heartbeat records that an external broker is alive.
func (s *Server) heartbeat(c *remoting.Conn, now core.Now) {
	s.heard(c, now)
	c.OK()
}

// dataVersion responds with whether an external broker must register again.
func (s *Server) dataVersion(c *remoting.Conn, now core.Now) {
	var its route.Version
	err := json.Unmarshal(wire.Strict(c.Cmd.Body), &its)
	v, known := s.heard(c, now)
	if c.Cmd.IsOneway() {
		return
	}
	c.Answer(wire.Success, "").Bool("changed", err != nil || !known || v != its)
	if known {
		c.EndBody(wire.Encode(v))
		return
	}
	c.End()
}

// members responds with the brokers that share a broker name.
func (s *Server) members(c *remoting.Conn, now core.Now) {
	group := map[string]any{"cluster": c.Cmd.Str("clusterName"), "brokerName": c.Cmd.Str("brokerName")}
	at := map[string]string{}
	for _, b := range s.brokers(c, now) {
		if b.Name != c.Cmd.Str("brokerName") {
			continue
		}
		for _, a := range b.Addrs {
			at[strconv.FormatInt(a.ID, 10)] = a.Addr
		}
	}
	group["brokerAddrs"] = at
	c.Reply(map[string]any{"brokerMemberGroup": group})
}
