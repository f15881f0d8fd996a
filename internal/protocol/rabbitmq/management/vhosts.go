package management

import (
	"cmp"
	"crypto/rand"
	"maps"
	"net/http"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
)

// hostRoutes are the paths of this file.
var hostRoutes = []route{
	{"GET", "vhosts", managers, false, (*server).vhosts},
	{"GET", "vhosts/*", administrators, true, (*server).vhost},
	{"PUT", "vhosts/*", administrators, false, (*server).putVHost},
	{"DELETE", "vhosts/*", administrators, true, (*server).removeVHost},
	{"POST", "vhosts/*/start/*", administrators, true, (*server).startVHost},
	{"POST", "vhosts/*/deletion/protection", administrators, true, (*server).setProtection},
	{"DELETE", "vhosts/*/deletion/protection", administrators, true, (*server).setProtection},
}

// queueType returns the type of a virtual host's queues that are declared without one.
func (s *server) queueType(h topology.HostDoc) string {
	return cmp.Or(h.QueueType, s.f.DefaultQueueType())
}

// protectedKey is the field of a virtual host that prevents its deletion.
const protectedKey = "protected_from_deletion"

// hostMetadata is what RabbitMQ keeps of a virtual host beside its name.
func (s *server) hostMetadata(h topology.HostDoc) object {
	o := object{"description": h.Description, "tags": List(h.Tags), "default_queue_type": s.queueType(h)}
	if h.Protected {
		o[protectedKey] = true
	}
	return o
}

func (s *server) hostObject(h topology.Host) object {
	state := object{}
	for _, n := range s.f.Core().Cluster().Nodes() {
		if state[topology.NodeName(n.Node)] = "nodedown"; n.Reachable() {
			state[topology.NodeName(n.Node)] = "running"
		}
	}
	return object{"name": h.Name, "tracing": h.Tracing, "description": h.Description,
		"tags": List(h.Tags), "default_queue_type": s.queueType(h.HostDoc),
		"metadata": s.hostMetadata(h.HostDoc), "cluster_state": state, protectedKey: h.Protected}
}

func (s *server) vhosts(c *call) (any, error) {
	all := []object{}
	for _, h := range s.f.View().Hosts() {
		if s.sees(c, h.Name) {
			all = append(all, s.hostObject(h))
		}
	}
	l, err := c.paged()
	if err != nil {
		return nil, err
	}
	rates, err := c.span("msg_rates")
	if err != nil {
		return nil, err
	}
	declared := []string{"name", "tracing", "description", "tags", "default_queue_type", "metadata", "cluster_state", protectedKey}
	return l.reply(all, declared, func(all []object) { s.hostFigures(c, all, rates) })
}

func (s *server) vhost(c *call) (any, error) {
	h, ok := s.f.View().Host(c.arg(1))
	if !ok {
		return nil, errNone
	}
	rates, err := c.span("msg_rates")
	if err != nil {
		return nil, err
	}
	o := s.hostObject(h)
	s.hostFigures(c, []object{o}, rates)
	return o, nil
}

// hostFigures adds how many messages virtual hosts have, and what passed through their queues.
func (s *server) hostFigures(c *call, hosts []object, rates span) {
	passed := statSums{}
	for _, p := range s.gather(c, "queues") {
		for key, st := range p.Queues {
			host, _, _ := strings.Cut(key, "\x00")
			passed.add(host, st)
		}
	}
	for _, o := range hosts {
		name := o["name"].(string)
		maps.Copy(o, s.totals(c, &name))
		passed[name].addMessageStats(o, rates, published, deliveries)
	}
}

func (s *server) putVHost(c *call) (any, error) {
	o, err := c.body()
	if err != nil {
		return nil, err
	}
	name := c.arg(1)
	if err := s.clearHostName(c, name); err != nil {
		return nil, err
	}
	_, there := topology.ReadHost(c.tx, name)
	cs, err := s.hostChanges(c.tx, name, o, c.Principal)
	s.known().Apply(c.tx, cs...)
	return putResult(there, err)
}

// clearHostName removes the remaining contents of a deleted virtual host. Call it before creating one with that name.
func (s *server) clearHostName(c *call, name string) error {
	err := s.update(c, func(tx *front.Tx) error {
		_, marked := tx.Get(topology.TombstoneKey(name))
		// Earlier releases leave no tombstone.
		if !topology.HostExists(tx, name) && !marked && len(topology.HostContents(s.f.Core(), name, 1)) > 0 {
			topology.MarkHostDeleted(tx, name)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err = s.finishHostDeletion(c, name); err == errTimeout {
		return beingDeleted(name)
	}
	return err
}

func beingDeleted(name string) error {
	return unavailable("the contents of a deleted virtual host '" + name + "' are still being removed; retry later")
}

func (s *server) finishHostDeletion(c *call, name string) error {
	return c.do(func(done func(error)) { s.f.FinishVHostDeletion(name, done) })
}

// hostChanges returns the changes that create or update a virtual host. A local user who creates one gets all
// permissions in it. A token does not, because that would grant them to the local user of the same name.
func (s *server) hostChanges(tx *front.Tx, name string, o object, by auth.Principal) ([]core.Change, error) {
	before, there := topology.ReadHost(tx, name)
	if _, deleting := tx.Get(topology.TombstoneKey(name)); deleting && !there {
		return nil, beingDeleted(name)
	}
	d := topology.HostDoc{ID: before.ID, Description: text(o, "description"), Tracing: flag(o, "tracing"),
		Protected: before.Protected}
	if name == "" {
		return nil, bad("virtual host name is required")
	}
	if _, says := o["tracing"]; !says {
		d.Tracing = before.Tracing
	}
	if _, says := o[protectedKey]; says {
		d.Protected = flag(o, protectedKey)
	}
	if v, says := o["tags"]; says {
		tags, err := Tags(v)
		if err != nil {
			return nil, err
		}
		d.Tags = tags
	}
	kind, err := defaultQueueType(o)
	if err != nil {
		return nil, err
	}
	d.QueueType = cmp.Or(kind, before.QueueType)
	var cs []core.Change
	known := s.known()
	if !there {
		d.ID, cs = rand.Text(), known.RemoveTenant(name) // earlier releases could grant them during a deletion
	}
	cs = slices.Insert(cs, 0, topology.PutHost(name, d))
	if _, isLocal := known.Account(by.User); isLocal && by.Local() && !there {
		ch, err := auth.Permit(by.User, name, auth.Permission{Configure: ".*", Write: ".*", Read: ".*"})
		if err != nil {
			return nil, err
		}
		cs = append(cs, ch)
	}
	return cs, nil
}

func (s *server) removeVHost(c *call) (any, error) {
	name := c.arg(1)
	err := s.update(c, func(tx *front.Tx) error {
		h, exists := topology.ReadHost(tx, name)
		if !exists {
			return errNone
		}
		if h.Protected {
			return called(http.StatusPreconditionFailed, "precondition_failed", "virtual host '"+name+
				"' is protected from deletion; to allow it, send DELETE /api/vhosts/NAME/deletion/protection")
		}
		topology.RemoveHost(tx, name)
		tx.Apply(s.known().RemoveTenant(name)...)
		return nil
	})
	if err != nil {
		return nil, err
	}
	_ = s.finishHostDeletion(c, name) // the deletion is committed, and the collector continues after a timeout or a failure
	return nil, nil
}

// setProtection enables (POST) or disables (DELETE) a virtual host's protection from deletion.
func (s *server) setProtection(c *call) (any, error) {
	h, _ := topology.ReadHost(c.tx, c.arg(1))
	h.Protected = c.Method == http.MethodPost
	c.tx.Apply(topology.PutHost(c.arg(1), h))
	return nil, nil
}

// startVHost has nothing to do: a virtual host runs wherever its node does.
func (s *server) startVHost(c *call) (any, error) {
	switch n := s.nodeNamed(c.arg(3)); {
	case n == nil:
		return nil, errNone
	case !n.Reachable():
		return nil, unavailable("node " + c.arg(3) + " is down or unreachable")
	}
	return nil, nil
}

// queueTypes are the values of x-queue-type.
var queueTypes = []string{topology.Classic, topology.Quorum, topology.Stream}

// defaultQueueType returns the default queue type that a virtual host's definition sets, or "" if it sets none.
func defaultQueueType(o object) (string, error) {
	kind := cmp.Or(text(o, "default_queue_type"), text(o, "defaultqueuetype")) // the latter is its first name
	if kind == "" || kind == "undefined" {
		return "", nil
	}
	if !slices.Contains(queueTypes, kind) {
		return "", bad("invalid queue type: " + kind)
	}
	return kind, nil
}

// VHosts returns the names of all virtual hosts. It implements monitor.Queues.
func (s *server) VHosts() []string {
	var names []string
	for _, h := range s.f.View().Hosts() {
		names = append(names, h.Name)
	}
	return names
}
