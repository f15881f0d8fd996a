package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/wire"
)

// The keys that are named in code.
const (
	keyProduce          int16 = 0
	keyFetch            int16 = 1
	keySASLHandshake    int16 = 17
	keyShareFetch       int16 = 78
	keyApiVersions      int16 = 18
	keySASLAuthenticate int16 = 36
)

// api is one request key: which versions a client is told of, which are served,
// and by what.
type api struct {
	min       int16 // told
	max       int16
	servedMin int16
	flexible  int16 // the first flexible version
	run       func(c *Conn, r *request) error
}

// on makes a handler of requests that kmsg reads. Its error ends the connection.
func on[R kmsg.Request](handle func(c *Conn, r *request, q R)) func(*Conn, *request) error {
	return func(c *Conn, r *request) error {
		if r.flexible {
			if err := wire.CheckShape(r.key, r.version, r.body); err != nil {
				return err
			}
		}
		q := kmsg.RequestForKey(r.key)
		q.SetVersion(r.version)
		if err := q.ReadFrom(r.body); err != nil {
			return err
		}
		r.body = nil
		refused, amend := c.asker().Screen(q)
		if refused != nil {
			r.reply(refused)
			return nil
		}
		r.amend = amend
		handle(c, r, q.(R))
		return nil
	}
}

// answerTo gives the empty answer to a request.
func answerTo[R kmsg.Response](q kmsg.Request) R {
	return q.ResponseKind().(R)
}

// newAPIs gives the keys that are served. Ranges are those of Kafka 4.1.
func newAPIs() []api {
	all := make([]api, kmsg.MaxKey+1)
	add := func(key, low, high int16, run func(*Conn, *request) error) {
		q := kmsg.RequestForKey(key)
		flexible := int16(0)
		for q.SetVersion(flexible); !q.IsFlexible() && flexible <= high; q.SetVersion(flexible) {
			flexible++
		}
		all[key] = api{min: low, max: high, servedMin: low, flexible: flexible, run: run}
	}
	add(0, 0, 13, produce)
	add(1, 4, 18, fetch)
	add(2, 1, 10, on((*Conn).listOffsets))
	all[1].servedMin, all[2].servedMin = 0, 0 // see old.go
	add(3, 0, 13, on((*Conn).metadata))
	add(8, 2, 9, on((*Conn).offsetCommit))
	add(9, 1, 9, on((*Conn).offsetFetch))
	add(10, 0, 6, on((*Conn).findCoordinator))
	add(11, 0, 9, on((*Conn).joinGroup))
	add(12, 0, 4, on((*Conn).heartbeat))
	add(13, 0, 5, on((*Conn).leaveGroup))
	add(14, 0, 5, on((*Conn).syncGroup))
	add(15, 0, 6, on((*Conn).describeGroups))
	add(16, 0, 5, on((*Conn).listGroups))
	add(keySASLHandshake, 0, 1, on((*Conn).saslHandshake))
	add(keyApiVersions, 0, 4, on((*Conn).apiVersions))
	add(19, 2, 7, on((*Conn).createTopics))
	add(20, 1, 6, on((*Conn).deleteTopics))
	all[19].servedMin, all[20].servedMin = 0, 0 // sarama set to 0.10 sends these without asking for versions
	add(21, 0, 2, on((*Conn).deleteRecords))
	add(22, 0, 5, on((*Conn).initProducerID))
	add(23, 2, 4, on((*Conn).offsetForLeaderEpoch))
	addTransactions(add)
	add(29, 1, 3, aside(describeACLs))
	add(30, 1, 3, aside(createACLs))
	add(31, 1, 3, aside(deleteACLs))
	add(32, 1, 4, on((*Conn).describeConfigs))
	add(33, 0, 2, on((*Conn).alterConfigs))
	add(34, 1, 2, on((*Conn).alterReplicaLogDirs))
	add(35, 1, 4, on((*Conn).describeLogDirs))
	add(keySASLAuthenticate, 0, 2, on((*Conn).saslAuthenticate))
	add(37, 0, 3, on((*Conn).createPartitions))
	add(42, 0, 2, on((*Conn).deleteGroups))
	add(43, 0, 2, on((*Conn).electLeaders))
	add(44, 0, 1, on((*Conn).incrementalAlterConfigs))
	add(45, 0, 1, on((*Conn).alterReassignments))
	add(46, 0, 0, on((*Conn).listReassignments))
	add(47, 0, 0, on((*Conn).offsetDelete))
	add(48, 0, 1, aside(describeQuotas))
	add(49, 0, 1, aside(alterQuotas))
	add(50, 0, 0, aside(describeUsers))
	add(51, 0, 0, aside(alterUsers))
	add(55, 0, 2, on((*Conn).describeQuorum))
	add(57, 0, 2, on((*Conn).updateFeatures))
	add(60, 0, 2, on((*Conn).describeCluster))
	add(61, 0, 0, on((*Conn).describeProducers))
	add(68, 0, 1, on((*Conn).consumerHeartbeat))
	add(69, 0, 1, on((*Conn).describeConsumerGroups))
	add(74, 0, 1, on((*Conn).listConfigResources))
	add(75, 0, 0, on((*Conn).describeTopicPartitions))
	add(76, 1, 1, on((*Conn).shareHeartbeat))
	add(77, 1, 1, on((*Conn).describeShareGroups))
	add(78, 1, 2, on((*Conn).shareFetch))
	add(79, 1, 2, on((*Conn).shareAcknowledge))
	add(90, 0, 1, on((*Conn).describeShareOffsets))
	add(91, 0, 0, on((*Conn).alterShareOffsets))
	add(92, 0, 0, on((*Conn).deleteShareOffsets))
	return all
}

// api gives a key's entry, nil where it is not served, or not yet by the cluster's version. Requests of
// transactions are refused by their handlers then.
func (f *Front) api(key int16) *api {
	if key < 0 || int(key) >= len(f.apis) || f.apis[key].run == nil ||
		!ofTransactions(key) && !settings.Allows(key, f.core.Cluster().Version()) {
		return nil
	}
	return &f.apis[key]
}

func (c *Conn) apiVersions(r *request, q *kmsg.ApiVersionsRequest) {
	if q.Version >= 3 && (!softwareName(q.ClientSoftwareName) ||
		!softwareName(q.ClientSoftwareVersion)) {
		r.reply(apiVersions(c.f, q.Version, errInvalidRequest))
		return
	}
	if q.Version >= 3 {
		c.software = q.ClientSoftwareName + " " + q.ClientSoftwareVersion
	}
	r.reply(apiVersions(c.f, q.Version, errNone))
}

// softwareName says whether a client's name or version has the form Kafka wants.
func softwareName(s string) bool {
	for i := range len(s) {
		ch := s[i]
		letter := 'a' <= ch && ch <= 'z' || 'A' <= ch && ch <= 'Z' || '0' <= ch && ch <= '9'
		if !letter && (ch != '-' && ch != '.' || i == 0 || i == len(s)-1) {
			return false
		}
	}
	return s != ""
}

func apiVersions(f *Front, version, code int16) *kmsg.ApiVersionsResponse {
	a := kmsg.NewPtrApiVersionsResponse()
	a.Version, a.ErrorCode = version, code
	if code == errInvalidRequest {
		return a
	}
	cluster := f.core.Cluster().Version()
	for key := range f.apis {
		if code == errUnsupportedVersion && int16(key) != keyApiVersions {
			continue // the client is told how to ask again, and then who it is
		}
		if p := &f.apis[key]; p.run != nil && settings.Serves(int16(key), cluster) {
			k := kmsg.NewApiVersionsResponseApiKey()
			k.ApiKey, k.MinVersion, k.MaxVersion = int16(key), p.min, p.max
			a.ApiKeys = append(a.ApiKeys, k)
		}
	}
	settings.WithFeatures(a, cluster)
	return a
}
