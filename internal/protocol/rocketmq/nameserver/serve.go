package nameserver

import (
	"encoding/json"
	"net"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/nameserver/route"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/request"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

type handler = func(*Server, *remoting.Conn, core.Now)

// Requests lists the requests that a NameServer handles.
var Requests = []request.Row[handler]{
	{Code: wire.TopicRoute, Permission: request.LoginOnly, Handler: (*Server).topicRoute},
	{Code: wire.BrokerCluster, Permission: request.LoginOnly, Handler: (*Server).brokerCluster},
	{Code: wire.AllTopicsNameSrv, Permission: request.LoginOnly, Handler: (*Server).allTopics},
	{Code: wire.TopicsByCluster, Permission: request.LoginOnly, Handler: (*Server).topicsByCluster},
	{Code: wire.SystemTopics, Permission: request.LoginOnly, Handler: (*Server).systemTopics},
	{Code: wire.UnitTopics, Permission: request.LoginOnly, Handler: unitTopics(topology.FlagUnit, topology.FlagUnit)},
	{Code: wire.UnitSubTopics, Permission: request.LoginOnly, Handler: unitTopics(topology.FlagUnitSub, topology.FlagUnitSub)},
	{Code: wire.NonUnitSubTopics, Permission: request.LoginOnly, Handler: unitTopics(topology.FlagUnit|topology.FlagUnitSub, topology.FlagUnitSub)},
	{Code: wire.PutKV, Permission: request.AlterCluster, Handler: (*Server).putKV,
		Audit: remoting.Audited("kv.set", "key", "namespace")},
	{Code: wire.GetKV, Permission: request.LoginOnly, Handler: (*Server).getKV},
	{Code: wire.DeleteKV, Permission: request.AlterCluster, Handler: (*Server).deleteKV,
		Audit: remoting.Audited("kv.delete", "key", "namespace")},
	{Code: wire.ListKV, Permission: request.LoginOnly, Handler: (*Server).listKV},
	{Code: wire.WipeWritePerm, Permission: request.AlterCluster, Handler: (*Server).wipeWrite,
		Audit: remoting.Audited("broker.disable-writes", "brokerName")},
	{Code: wire.AddWritePerm, Permission: request.AlterCluster, Handler: (*Server).addWrite,
		Audit: remoting.Audited("broker.enable-writes", "brokerName")},
	{Code: wire.DeleteTopicNameSrv, Permission: request.Topic("topic", auth.Delete), Handler: (*Server).deleteTopic,
		Audit: remoting.Audited("route.delete", "topic", "clusterName")},
	{Code: wire.RegisterTopic, Permission: request.AlterCluster, Handler: (*Server).registerTopic,
		Audit: remoting.Audited("route.set", "topic")},
	{Code: wire.UpdateNameSrvConf, Permission: request.AlterCluster, Handler: (*Server).updateConf,
		Audit: remoting.Audited("nameserver.alter", "").WithBody(remoting.AuditConfigLines)},
	{Code: wire.GetNameSrvConf, Permission: request.LoginOnly, Handler: (*Server).conf},
	{Code: wire.RegisterBroker, Permission: request.AlterCluster, Handler: (*Server).registerBroker,
		Audit: remoting.Audited("broker.register", "brokerName", "clusterName", "brokerAddr")},
	{Code: wire.UnregisterBroker, Permission: request.AlterCluster, Handler: (*Server).unregisterBroker,
		Audit: remoting.Audited("broker.unregister", "brokerName", "clusterName", "brokerAddr")},
	{Code: wire.QueryDataVersion, Permission: request.AlterCluster, Handler: (*Server).dataVersion},
	{Code: wire.BrokerHeartbeat, Permission: request.AlterCluster, Handler: (*Server).heartbeat},
	{Code: wire.BrokerMembers, Permission: request.AlterCluster, Handler: (*Server).members},
}

func itoa(n int) string { return strconv.Itoa(n) }

// dialled gives the address by which the client came.
func dialled(c *remoting.Conn) string { return c.W.Info().Local.String() }

// orders is the namespace of topics whose messages have an order over all their queues.
const orders = "ORDER_TOPIC_CONFIG"

// Ordered says whether a topic's messages have an order over all its queues.
func (s *Server) Ordered(topic string) bool { return s.keys.Get(orders, topic) != nil }

// topicRoute responds with a topic's route. If external brokers have the topic, it responds at once, even if the cluster
// is unavailable.
func (s *Server) topicRoute(c *remoting.Conn, now core.Now) {
	topic := c.Cmd.Str("topic")
	var r wire.Route
	known := false
	if s.own != nil {
		r, known = s.own.Route([]byte(topic), dialled(c))
	}
	s.with(now, func(t *route.Table) { known = t.AddTo(&r, topic) || known })
	switch {
	case !known && c.AfterSync():
	case !known:
		c.Fail(wire.TopicNotExist, "No topic route info in name server for the topic: "+topic)
	case len(r.Queues) == 0:
		c.Fail(wire.TopicNotExist, "No live broker for the topic: "+topic)
	default:
		r.OrderConf = string(s.keys.Get(orders, topic))
		c.ReplyTo(c.Ask(), wire.AppendRoute(nil, &r))
	}
}

// brokers gives all that are known, here and elsewhere.
func (s *Server) brokers(c *remoting.Conn, now core.Now) (all []wire.RouteBroker) {
	if s.own != nil {
		all = s.own.Brokers(dialled(c))
	}
	s.with(now, func(t *route.Table) { all = append(all, t.Brokers()...) })
	return all
}

// brokerCluster responds with all clusters and their brokers.
func (s *Server) brokerCluster(c *remoting.Conn, now core.Now) {
	c.ReplyTo(c.Ask(), wire.AppendClusterInfo(nil, s.brokers(c, now)))
}

// TopicList answers with names, each once.
func TopicList(c *remoting.Conn, names []string) {
	slices.Sort(names)
	c.ReplyTo(c.Ask(), wire.AppendTopicList(nil, slices.Compact(names)))
}

// topics gives the topics of a cluster, or of all with "".
func (s *Server) topics(now core.Now, cluster string) (names []string) {
	if s.own != nil && (cluster == "" || cluster == s.own.o.Cluster) {
		names = s.own.Topics()
	}
	s.with(now, func(t *route.Table) {
		names = append(names, t.Topics(func(of string, _ int) bool { return cluster == "" || cluster == of })...)
	})
	return names
}

// allTopics responds with the names of all topics.
func (s *Server) allTopics(c *remoting.Conn, now core.Now) { TopicList(c, s.topics(now, "")) }

// topicsByCluster responds with the topics of a cluster.
func (s *Server) topicsByCluster(c *remoting.Conn, now core.Now) {
	TopicList(c, s.topics(now, c.Cmd.Str("cluster")))
}

// systemTopics responds with the names of the system topics, which include those of clusters and brokers.
func (s *Server) systemTopics(c *remoting.Conn, now core.Now) {
	var names []string
	if s.own != nil {
		names = s.own.SystemTopics()
	}
	for _, b := range s.brokers(c, now) {
		names = append(names, b.Cluster, b.Name)
	}
	TopicList(c, names)
}

// unitTopics returns a handler that lists the topics with the given values of the flags in mask.
func unitTopics(mask, flags int) func(*Server, *remoting.Conn, core.Now) {
	return func(s *Server, c *remoting.Conn, now core.Now) {
		var names []string
		if s.own != nil {
			for _, name := range s.own.view.Topics() {
				if t := s.own.view.Topic([]byte(name)); t != nil && t.Doc.SysFlag&mask == flags {
					names = append(names, name)
				}
			}
		}
		s.with(now, func(t *route.Table) {
			names = append(names, t.Topics(func(_ string, f int) bool { return f&mask == flags })...)
		})
		TopicList(c, names)
	}
}

// key gives a request's namespace and key; false where they are none, which was answered.
func key(c *remoting.Conn) (namespace, key string, ok bool) {
	namespace, key = c.Cmd.Str("namespace"), c.Cmd.Str("key")
	if namespace == "" || key == "" || strings.Contains(namespace, "/") {
		c.Fail(wire.SystemError, "namespace or key is null, or the namespace contains a slash")
		return "", "", false
	}
	return namespace, key, true
}

func (s *Server) put(c *remoting.Conn, value []byte) {
	if namespace, key, ok := key(c); ok {
		a := c.Ask()
		s.keys.Put(namespace, key, value, func(err error) { c.Finish(a, err) })
	}
}

// putKV stores a value in the key-value table.
func (s *Server) putKV(c *remoting.Conn, _ core.Now) {
	s.put(c, append([]byte{}, c.Cmd.Get("value")...))
}

// deleteKV deletes a key from the key-value table.
func (s *Server) deleteKV(c *remoting.Conn, _ core.Now) { s.put(c, nil) }

// getKV responds with a value from the key-value table.
func (s *Server) getKV(c *remoting.Conn, _ core.Now) {
	namespace, key, ok := key(c)
	if !ok {
		return
	}
	v := s.keys.Get(namespace, key)
	switch {
	case v != nil:
		c.Answer(wire.Success, "").Bytes("value", v)
		c.End()
	case !c.AfterSync():
		c.Fail(wire.QueryNotFound, "No config item, Namespace: "+namespace+" Key: "+key)
	}
}

// table is a namespace as its answers bear it; nil where it is empty.
func (s *Server) tableOf(namespace string) []byte {
	table := s.keys.Table(namespace)
	if len(table) == 0 {
		return nil
	}
	return wire.Encode(map[string]any{"table": table})
}

// listKV responds with all keys and values of a namespace.
func (s *Server) listKV(c *remoting.Conn, _ core.Now) {
	namespace := c.Cmd.Str("namespace")
	body := s.tableOf(namespace)
	switch {
	case body != nil:
		c.ReplyTo(c.Ask(), body)
	case !c.AfterSync():
		c.Fail(wire.QueryNotFound, "No config item, Namespace: "+namespace)
	}
}

// wipeWrite removes a broker's write permission from the routes, so that producers stop using it.
func (s *Server) wipeWrite(c *remoting.Conn, now core.Now) {
	s.setWritable(c, now, false, "wipeTopicCount")
}

// addWrite undoes wipeWrite.
func (s *Server) addWrite(c *remoting.Conn, now core.Now) {
	s.setWritable(c, now, true, "addTopicCount")
}

func (s *Server) setWritable(c *remoting.Conn, now core.Now, writable bool, count string) {
	a, name, n, elsewhere := c.Ask(), c.Cmd.Str("brokerName"), 0, false
	s.with(now, func(t *route.Table) { n, elsewhere = t.SetWritable(name, writable) })
	// RocketMQ also reports success for an unknown broker. Storing its permission would create it.
	if elsewhere || s.own == nil || !s.own.view.HasGroup(name) {
		c.Answer(wire.Success, "").Int(count, int64(n))
		c.End()
		return
	}
	v := s.own.view
	for _, topic := range v.Topics() {
		if t := v.Topic([]byte(topic)); t != nil && t.Part(name) != nil {
			n++
		}
	}
	v.AlterGroup(name, func(g *topology.GroupDoc) { g.Wiped = !writable }, func(err error) {
		c.Locked(func(core.Now) {
			if err != nil {
				c.Outcome(a, err)
				return
			}
			c.AnswerTo(a, wire.Success, "").Int(count, int64(n))
			c.End()
		})
	})
}

// deleteTopic deletes a topic from the routes of external brokers. The routes of this cluster's brokers follow their
// topics.
func (s *Server) deleteTopic(c *remoting.Conn, now core.Now) {
	s.with(now, func(t *route.Table) { t.DeleteTopic(c.Cmd.Str("topic"), c.Cmd.Str("clusterName")) })
	c.OK()
}

// registerTopic registers one topic of external brokers.
func (s *Server) registerTopic(c *remoting.Conn, now core.Now) {
	var body struct {
		Queues []wire.RouteQueues `json:"queueDatas"`
	}
	topic, ok := c.Cmd.Str("topic"), false
	if err := json.Unmarshal(wire.Strict(c.Cmd.Body), &body); err != nil || topic == "" {
		c.Fail(wire.SystemError, "missing topic or invalid queue data")
		return
	}
	s.with(now, func(t *route.Table) { ok = t.AddTopic(topic, body.Queues) })
	if !ok {
		c.Fail(wire.SystemError, "one of the topic's brokers is not registered")
		return
	}
	c.OK()
}

// updateConf changes this NameServer's settings until it stops.
func (s *Server) updateConf(c *remoting.Conn, now core.Now) {
	var err error
	s.with(now, func(t *route.Table) {
		set := t.Settings
		for line := range strings.Lines(string(c.Cmd.Body)) {
			if name, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok && err == nil {
				err = set.Set(name, value)
			}
		}
		if err == nil {
			t.Settings = set
		}
	})
	if err != nil {
		c.Fail(wire.SystemError, err.Error())
		return
	}
	c.OK()
}

// conf responds with this NameServer's settings.
func (s *Server) conf(c *remoting.Conn, now core.Now) {
	_, port, _ := net.SplitHostPort(dialled(c))
	lines := []string{"listenPort=" + port}
	s.with(now, func(t *route.Table) { lines = append(lines, t.Settings.Lines()...) })
	c.ReplyTo(c.Ask(), []byte(strings.Join(lines, "\n")+"\n"))
}
