package topology

import (
	"encoding/json"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/reconcile"
	"trine/internal/front/replicas"
)

// TopicsInOtherMode returns the sorted names of the topics whose queues on a broker are not replicated as the broker's
// mode specifies: those that are being converted, and those that are not, such as topics restored from a backup.
func (v *View) TopicsInOtherMode(g *Group) (converting, unconverted []string) {
	policy := g.Policy()
	for _, name := range v.Topics() {
		t := v.Topic([]byte(name))
		if t == nil || name == TimerTopic || t.Part(g.Name) == nil {
			continue
		}
		var changing, differs bool
		for _, q := range t.Part(g.Name).Queues {
			if s := q.Stream.Load(); s != nil && s.Policy != policy {
				inProgress := s.Changing || reconcile.InInterimMode(s)
				changing, differs = changing || inProgress, differs || !inProgress
			}
		}
		if differs {
			unconverted = append(unconverted, name)
		} else if changing {
			converting = append(converting, name)
		}
	}
	return converting, unconverted
}

// BrokerMode returns a broker's replication mode, and the policy that it specifies for the broker's queues.
func BrokerMode(c front.Cluster, broker string) (string, core.Policy) {
	var conf GroupConf
	if d, ok := c.Get(groupPrefix + broker); !ok || json.Unmarshal(d.Value, &conf) != nil || conf.Mode == "" {
		n, _ := replicas.Get(c)
		conf = GroupConf{Mode: defaultMode(n, ModeSingle), Flush: conf.Flush}
	}
	return string(conf.Mode), conf.Policy()
}
