package wire

import "strconv"

// RouteQueues is what one broker name holds of a topic.
type RouteQueues struct {
	Broker  string `json:"brokerName"`
	Read    int    `json:"readQueueNums"`
	Write   int    `json:"writeQueueNums"`
	Perm    int    `json:"perm"`
	SysFlag int    `json:"topicSysFlag"`
}

// BrokerAddr is one address of a broker name. Id 0 is its master.
type BrokerAddr struct {
	ID   int64
	Addr string
}

// RouteBroker is where a broker name is to be had.
type RouteBroker struct {
	Cluster string
	Name    string
	Zone    string
	Acting  bool // its least slave stands in for its master
	Addrs   []BrokerAddr
}

// RouteMapping says which queues of a static topic a broker name has, as it said itself.
type RouteMapping struct {
	Broker string
	JSON   []byte
}

// Route is where a topic is.
type Route struct {
	OrderConf string
	Queues    []RouteQueues
	Brokers   []RouteBroker
	Mappings  []RouteMapping
}

// AppendRoute appends TopicRouteData. Keys of maps are quoted, whatever the client
// is: all of them read that.
func AppendRoute(dst []byte, r *Route) []byte {
	dst = append(dst, `{"brokerDatas":[`...)
	for i := range r.Brokers {
		dst = comma(dst, i)
		dst = appendBroker(dst, &r.Brokers[i])
	}
	dst = append(dst, `],"filterServerTable":{}`...)
	if r.OrderConf != "" {
		dst = append(dst, `,"orderTopicConf":`...)
		dst = AppendString(dst, r.OrderConf)
	}
	dst = append(dst, `,"queueDatas":[`...)
	for i := range r.Queues {
		q := &r.Queues[i]
		dst = comma(dst, i)
		dst = append(dst, `{"brokerName":`...)
		dst = AppendString(dst, q.Broker)
		dst = append(dst, `,"perm":`...)
		dst = strconv.AppendInt(dst, int64(q.Perm), 10)
		dst = append(dst, `,"readQueueNums":`...)
		dst = strconv.AppendInt(dst, int64(q.Read), 10)
		dst = append(dst, `,"topicSynFlag":`...) // the name until 4.9
		dst = strconv.AppendInt(dst, int64(q.SysFlag), 10)
		dst = append(dst, `,"topicSysFlag":`...)
		dst = strconv.AppendInt(dst, int64(q.SysFlag), 10)
		dst = append(dst, `,"writeQueueNums":`...)
		dst = strconv.AppendInt(dst, int64(q.Write), 10)
		dst = append(dst, '}')
	}
	dst = append(dst, ']')
	if len(r.Mappings) > 0 {
		dst = append(dst, `,"topicQueueMappingByBroker":{`...)
		for i, m := range r.Mappings {
			dst = AppendString(comma(dst, i), m.Broker)
			dst = append(append(dst, ':'), m.JSON...)
		}
		dst = append(dst, '}')
	}
	return append(dst, '}')
}

func comma(dst []byte, i int) []byte {
	if i > 0 {
		dst = append(dst, ',')
	}
	return dst
}

func appendBroker(dst []byte, b *RouteBroker) []byte {
	dst = append(dst, `{"brokerAddrs":{`...)
	for i, a := range b.Addrs {
		dst = comma(dst, i)
		dst = append(dst, '"')
		dst = strconv.AppendInt(dst, a.ID, 10)
		dst = append(dst, '"', ':')
		dst = AppendString(dst, a.Addr)
	}
	dst = append(dst, `},"brokerName":`...)
	dst = AppendString(dst, b.Name)
	dst = append(dst, `,"cluster":`...)
	dst = AppendString(dst, b.Cluster)
	dst = append(dst, `,"enableActingMaster":`...)
	dst = strconv.AppendBool(dst, b.Acting)
	if b.Zone != "" {
		dst = AppendString(append(dst, `,"zoneName":`...), b.Zone)
	}
	return append(dst, '}')
}

// AppendClusterInfo appends ClusterInfo: all brokers, by their names and by their clusters.
func AppendClusterInfo(dst []byte, brokers []RouteBroker) []byte {
	dst = append(dst, `{"brokerAddrTable":{`...)
	clusters := map[string][]string{}
	for i := range brokers {
		b := &brokers[i]
		clusters[b.Cluster] = append(clusters[b.Cluster], b.Name)
		dst = comma(dst, i)
		dst = AppendString(dst, b.Name)
		dst = append(dst, ':')
		dst = appendBroker(dst, b)
	}
	dst = append(dst, `},"clusterAddrTable":`...)
	return append(append(dst, Encode(clusters)...), '}')
}

// AppendStrings appends a JSON array of the strings that at gives until it is done.
func AppendStrings(dst []byte, at func(i int) (string, bool)) []byte {
	dst = append(dst, '[')
	for i := 0; ; i++ {
		s, ok := at(i)
		if !ok {
			return append(dst, ']')
		}
		dst = comma(dst, i)
		dst = AppendString(dst, s)
	}
}

// AppendTopicList appends TopicList.
func AppendTopicList(dst []byte, topics []string) []byte {
	dst = append(dst, `{"topicList":`...)
	dst = AppendStringList(dst, topics)
	return append(dst, '}')
}

// AppendStringList appends a JSON array of strings.
func AppendStringList(dst []byte, ss []string) []byte {
	return AppendStrings(dst, func(i int) (string, bool) {
		if i >= len(ss) {
			return "", false
		}
		return ss[i], true
	})
}

// AppendQueue appends a MessageQueue, which also serves as a map's key in bodies
// that fastjson alone calls JSON.
func AppendQueue(dst []byte, broker string, queue int, topic string) []byte {
	dst = append(dst, `{"brokerName":`...)
	dst = AppendString(dst, broker)
	dst = append(dst, `,"queueId":`...)
	dst = strconv.AppendInt(dst, int64(queue), 10)
	dst = append(dst, `,"topic":`...)
	dst = AppendString(dst, topic)
	return append(dst, '}')
}
