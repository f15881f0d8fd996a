package admin

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/nameserver/route"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// The keys of a broker's configuration by which its mode is set: RocketMQ's own.
const (
	confRole    = "brokerRole"            // ASYNC_MASTER, SYNC_MASTER
	confFlush   = "flushDiskType"         // ASYNC_FLUSH, SYNC_FLUSH
	confDLedger = "enableDLegerCommitLog" // as RocketMQ spells it
	confCopies  = "totalReplicas"
	confMode    = "trineMode"     // single, async, sync, strict, dledger
	confPromote = "trinePromote"  // a slave of sync or strict takes over
	confZones   = "trineMinZones" // zones that must have a message before it is acknowledged
)

var modeKeys = []string{confRole, confFlush, confDLedger, confCopies, confMode, confPromote, confZones}

// changes are what an administrator wants of a broker.
type changes struct {
	lines    []string
	conf     topology.GroupConf
	moded    bool // conf is to be set
	replicas int  // totalReplicas of this request, which may precede the mode; 0: not given
	settings map[string]string
}

// read takes one line of a request. Keys that are neither settings nor about the mode may be given
// the value that they have: others would do nothing, and are refused.
func (x *changes) read(key, value string, now []string) error {
	as := func(m topology.Mode) {
		x.conf.Mode, x.conf.Copies = m, x.replicas
		x.conf.Promote = x.conf.Promote && (m == topology.ModeSync || m == topology.ModeStrict)
	}
	x.moded = x.moded || slices.Contains(modeKeys, key)
	switch {
	case topology.IsSetting(key):
		x.settings[key] = value
		return topology.CheckSetting(key, value)
	case key == confMode:
		as(topology.Mode(value))
	case key == confRole && value == "ASYNC_MASTER":
		as(topology.ModeAsync)
	case key == confRole && value == "SYNC_MASTER":
		as(topology.ModeSync)
	case key == confDLedger && value == "true":
		as(topology.ModeDLedger)
	case key == confFlush && (value == "SYNC_FLUSH" || value == "ASYNC_FLUSH"):
		x.conf.SetFlush(value == "SYNC_FLUSH")
	case key == confPromote && (value == "true" || value == "false"):
		x.conf.Promote = value == "true"
	case key == confCopies:
		n, err := strconv.Atoi(value)
		if err != nil {
			return fmt.Errorf("%s=%s: must be a number", key, value)
		}
		x.conf.Copies, x.replicas = n, n
	case key == confZones:
		n, err := strconv.Atoi(value)
		if err != nil || n < 1 {
			return fmt.Errorf("%s=%s: must be a positive number", key, value)
		}
		x.conf.MinZones = core.Policy{}.WithMinZones(n).MinZones
	case slices.Contains(now, key+"="+value):
	default:
		supported, _, _ := SettingNames()
		return fmt.Errorf("cannot set %s=%s; supported settings: %s", key, value, strings.Join(supported, ", "))
	}
	return nil
}

// updateConfig changes a broker's settings and replication mode without a restart.
func (s *Service) updateConfig(c *remoting.Conn, group string, now core.Now) {
	a := c.Ask()
	lines := strings.Split(string(c.Cmd.Body), "\n")
	x, err := s.parseConfig(group, lines, s.configLines(c, group))
	if err != nil {
		c.Fail(wire.InvalidParameter, err.Error())
		return
	}
	s.applyConfig(group, x, now.Wall, audited(a.Effects(), func(err error) { c.Finish(a, err) }, brokerRecord(group, lines)))
}

// parseConfig validates KEY=VALUE lines. A read-only setting is accepted only if its line is in current.
func (s *Service) parseConfig(group string, lines, current []string) (*changes, error) {
	return parseChanges(s.view.Group(group).GroupConf, lines, current)
}

// parseChanges applies KEY=VALUE lines to a copy of conf.
func parseChanges(conf topology.GroupConf, lines, current []string) (*changes, error) {
	x := &changes{lines: lines, conf: conf, settings: map[string]string{}}
	var err error
	for _, line := range lines {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		if key != "" && key[0] != '#' {
			err = errors.Join(err, x.read(key, value, current))
		}
	}
	if err == nil && x.moded {
		err = x.conf.Check()
	}
	return x, err
}

// applyConfig changes a broker's replication mode, and then its settings. Only the former can still be refused.
func (s *Service) applyConfig(group string, x *changes, now core.Stamp, done func(error)) {
	settings := done
	if len(x.settings) > 0 {
		settings = onSuccess(func() { s.view.Set(group, x.settings, now, done) }, done)
	}
	if !x.moded {
		s.core.Cluster().Sync(settings)
		return
	}
	s.view.SetGroup(group, func(conf *topology.GroupConf) {
		latest, _ := parseChanges(*conf, x.lines, nil) // the lines are valid, and SetGroup checks their result
		*conf = latest.conf
	}, settings)
}

// config responds with a broker's settings.
func (s *Service) config(c *remoting.Conn, group string, now core.Now) {
	lines := s.configLines(c, group)
	c.Answer(wire.Success, "").Bytes("version", wire.Encode(route.Version{Stamp: int64(now.Wall)}))
	c.EndBody([]byte(strings.Join(lines, "\n") + "\n"))
}

// configLines gives what is in force at a broker name.
func (s *Service) configLines(c *remoting.Conn, group string) []string {
	g := s.view.Group(group)
	role, flush := "ASYNC_MASTER", "ASYNC_FLUSH"
	if g.Mode == topology.ModeSync || g.Mode == topology.ModeStrict {
		role = "SYNC_MASTER"
	}
	if g.Flushes() {
		flush = "SYNC_FLUSH"
	}
	lines := []string{"brokerClusterName=" + s.o.Cluster, "brokerName=" + g.Name, "brokerId=0",
		"brokerIP1=" + remoting.AddrOf(c.Local).Addr().String(), "listenPort=" + strconv.Itoa(int(c.Local.Port)),
		confRole + "=" + role, confFlush + "=" + flush,
		confDLedger + "=" + strconv.FormatBool(g.Mode == topology.ModeDLedger),
		confCopies + "=" + strconv.Itoa(g.Policy().Copies), confMode + "=" + string(g.Mode),
		confPromote + "=" + strconv.FormatBool(g.Promote), confZones + "=" + strconv.Itoa(max(1, g.MinZones)),
		"autoCreateTopicEnable=" + strconv.FormatBool(!s.o.NoAuto), "autoCreateSubscriptionGroup=true",
		"enablePropertyFilter=true",
		"brokerPermission=" + strconv.Itoa(g.Perm()),
		"defaultTopicQueueNums=" + strconv.Itoa(topology.QueuesTemplate),
		"traceOn=true", "msgTraceTopicName=RMQ_SYS_TRACE_TOPIC", "traceTopicEnable=false", "slaveReadEnable=true", "useTLS=false"}
	values := g.Settings.Values()
	for _, name := range topology.SettingNames() {
		lines = append(lines, name+"="+values[name])
	}
	return lines
}
