package mqtt

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/rabbitmq/interop"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/service/monitor"
	"trine/internal/util/english"
)

const (
	// abandonedAfter is how long a session is offline before the status names it. It exceeds a long weekend.
	abandonedAfter = 5 * 24 * time.Hour
	// The status also names offline sessions if their messages exceed one part in backlogShare of the free disk space.
	backlogShare = 4

	sessionsNamed = 3
)

// Monitor reports the offline sessions that need an operator's attention, because by default nothing deletes them or
// their messages. It implements monitor.Source and monitor.Inspector.
type Monitor struct {
	Server *Server
	Disk   func() (total, free int64) // of this node, in bytes; total is 0 if it is unknown
}

// Protocol implements monitor.Source.
func (Monitor) Protocol() sharing.Protocol { return interop.Name }

// Groups implements monitor.Source. MQTT has none.
func (Monitor) Groups(context.Context) ([]monitor.Group, error) { return nil, nil }

// Clients implements monitor.Source. The listeners report the connections.
func (Monitor) Clients(context.Context) ([]monitor.Client, error) { return nil, nil }

// offlineSession is a session with the messages that wait for it.
type offlineSession struct {
	*SessionInfo
	messages, bytes int64
}

// Inspect implements monitor.Inspector.
func (m Monitor) Inspect(ctx context.Context, survey *monitor.Survey) (warnings []monitor.Warning, _ error) {
	offline, err := m.Server.offlineSessions(ctx, survey)
	if err != nil || len(offline) == 0 {
		return nil, err
	}
	cutoff := m.Server.clock().Cutoff(abandonedAfter.Milliseconds())
	abandoned := slices.DeleteFunc(slices.Clone(offline), func(s offlineSession) bool { return s.Since == 0 || s.Since > cutoff })
	if n := len(abandoned); n > 0 {
		warnings = append(warnings, monitor.Warning{Kind: "mqtt_abandoned_sessions", Text: fmt.Sprintf(
			"%s been offline for more than %d days, with %s; if the clients will not return, run: trine mqtt sessions delete --all --offline-for %dh",
			english.Count(n, "MQTT session has", "MQTT sessions have"), abandonedAfter/(24*time.Hour), describeBacklog(abandoned), abandonedAfter/time.Hour)})
	}
	offline = slices.DeleteFunc(offline, func(s offlineSession) bool { return s.messages == 0 })
	var bytes int64
	for _, s := range offline {
		bytes += s.bytes + s.messages*core.EntryOverhead
	}
	if total, free := m.Disk(); total > 0 && bytes > free/backlogShare {
		warnings = append(warnings, monitor.Warning{Kind: "mqtt_offline_backlog", Text: fmt.Sprintf(
			"offline MQTT sessions use %d MiB, and this node's disk has %d MiB free: they have %s; "+
				"reconnect the clients, or run: trine mqtt sessions delete CLIENT_ID", bytes>>20, free>>20, describeBacklog(offline))})
	}
	return warnings, nil
}

// offlineSessions returns the sessions without a connection, those with the largest backlog first. The queue of a shared
// subscription without consumers counts for its first member.
func (s *Server) offlineSessions(ctx context.Context, survey *monitor.Survey) (offline []offlineSession, _ error) {
	if s.core.Streams().Lookup(registryStreams[0]) == nil {
		return nil, nil
	}
	all, err := s.Sessions(ctx, "")
	all = slices.DeleteFunc(all, func(info SessionInfo) bool { return info.Connected })
	if err != nil || len(all) == 0 {
		return nil, err
	}
	objects, err := survey.Objects(ctx)
	if err != nil {
		return nil, err
	}
	unconsumed := map[[2]string]*monitor.Object{}
	for _, o := range objects {
		if o.Protocol == interop.Name && o.Waiting != nil && *o.Consumers == 0 {
			unconsumed[[2]string{o.VHost, o.Name}] = o
		}
	}
	for i := range all {
		one := offlineSession{SessionInfo: &all[i]}
		queues := []string{one.Queue, relayedQueueName(one.ClientID)}
		for _, member := range s.memberships(session.KeyOf(one.VHost, one.ClientID)) {
			queues = append(queues, sharedQueueName(member.Filter))
		}
		for _, name := range queues {
			if o := unconsumed[[2]string{one.VHost, name}]; o != nil {
				one.messages, one.bytes = one.messages+*o.Waiting, one.bytes+*o.Bytes
				delete(unconsumed, [2]string{one.VHost, name})
			}
		}
		offline = append(offline, one)
	}
	slices.SortStableFunc(offline, func(a, b offlineSession) int { return cmp.Compare(b.bytes, a.bytes) })
	return offline, nil
}

// describeBacklog returns the number of messages of some sessions, and the names of the first ones.
func describeBacklog(sessions []offlineSession) string {
	var messages int64
	var names []string
	for i, s := range sessions {
		messages += s.messages
		switch {
		case i >= sessionsNamed:
		case s.VHost == "/":
			names = append(names, fmt.Sprintf("%q", s.ClientID))
		default:
			names = append(names, fmt.Sprintf("%q in virtual host %q", s.ClientID, s.VHost))
		}
	}
	list := strings.Join(names, ", ")
	if more := len(sessions) - len(names); more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	return fmt.Sprintf("%s (%s)", english.Count(int(messages), "queued message", "queued messages"), list)
}
