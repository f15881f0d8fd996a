package schema

import (
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/topology"
)

// header returns the keys with which RabbitMQ's exports begin.
func header(s *operations.Service, format string) object {
	v := s.Front.Version()
	return object{"rabbit_version": v, "rabbitmq_version": v, "product_name": "RabbitMQ", "product_version": v,
		"rabbitmq_definition_format": format}
}

// Export returns the cluster's definitions as RabbitMQ exports them.
func Export(s *operations.Service) object {
	o, name := header(s, "cluster"), s.Front.ClusterName()
	o["original_cluster_name"], o["explanation"] = name, "Definitions of cluster '"+name+"'"
	for section, list := range exportCluster(s) {
		o[section] = list
	}
	return o
}

// ExportVHost returns the definitions of one virtual host, whose entries do not name it.
func ExportVHost(s *operations.Service, h topology.Host) object {
	o := header(s, singleVHost)
	o["original_vhost_name"], o["explanation"] = h.Name, "Definitions of virtual host '"+h.Name+"'"
	o["metadata"], o["description"], o["default_queue_type"] = s.VHostMetadata(h.HostDoc), h.Description, s.QueueType(h.HostDoc)
	if o["limits"] = h.Limits; len(h.Limits) == 0 {
		o["limits"] = []any{}
	}
	for section, list := range exportContents(s.Front.View(), h.Name) {
		for _, e := range list {
			delete(e, "vhost")
		}
		o[section] = list
	}
	return o
}

// singleVHost is the format of an export of one virtual host.
const singleVHost = "single_virtual_host"

// sections has lists of entries by the name of their section.
type sections map[string][]object

func (s sections) add(section string, e object) { s[section] = append(s[section], e) }

func exportCluster(s *operations.Service) sections {
	view, known := s.Front.View(), s.Users()
	all := exportContents(view, "")
	for _, section := range clusterSections {
		all[section] = []object{}
	}
	for _, a := range known.Accounts() {
		all.add("users", operations.EncodeUser(a))
	}
	for _, h := range view.Hosts() {
		all.add("vhosts", object{"name": h.Name, "description": h.Description, "tags": apijson.List(h.Tags),
			"default_queue_type": s.QueueType(h.HostDoc), "metadata": s.VHostMetadata(h.HostDoc)})
	}
	for _, g := range known.Grants() {
		if view.HasHost(g.Tenant) {
			all.add("permissions", operations.EncodePermission(g))
		}
	}
	for _, t := range known.Topics() {
		if view.HasHost(t.Tenant) {
			all.add("topic_permissions", operations.EncodeTopicPermission(t))
		}
	}
	all["global_parameters"] = s.GlobalParameters()
	return all
}

// exportContents returns what is in one virtual host, or in all if vhost is empty.
func exportContents(v *topology.View, vhost string) sections {
	all := sections{"parameters": {}, "policies": {}, "queues": {}, "exchanges": {}, "bindings": {}}
	for _, p := range v.Parameters(vhost, "") {
		if p.Component != "operator_policy" && p.Component != operations.LimitsComponent { // earlier releases stored those without effect
			all.add("parameters", operations.EncodeParameter(&p))
		}
	}
	for _, p := range v.OperatorPolicies(vhost) {
		value := operations.EncodePolicy(&p)
		delete(value, "vhost")
		delete(value, "name")
		all.add("parameters", object{"vhost": p.VHost, "component": "operator_policy", "name": p.Name, "value": value})
	}
	for _, h := range v.Hosts() {
		if (vhost == "" || h.Name == vhost) && len(h.Limits) > 0 {
			all.add("parameters", object{"vhost": h.Name, "component": operations.LimitsComponent, "name": "limits", "value": h.Limits})
		}
	}
	for _, p := range v.Policies(vhost) {
		all.add("policies", operations.EncodePolicy(&p))
	}
	exported := map[[2]string]bool{}
	for _, q := range v.Queues(vhost) {
		if v.HasHost(q.VHost) && !q.Exclusive && !q.Shared {
			exported[[2]string{q.VHost, q.Name}], q.Arguments["x-queue-type"] = true, q.Declared
			all.add("queues", object{"name": q.Name, "vhost": q.VHost, "durable": q.Durable, "auto_delete": q.AutoDelete, "arguments": q.Arguments})
		}
	}
	for _, x := range v.Exchanges(vhost) {
		if v.HasHost(x.VHost) && !x.Predeclared && !systemName(x.Name) {
			all.add("exchanges", object{"name": x.Name, "vhost": x.VHost, "type": x.Type, "durable": x.Durable,
				"auto_delete": x.AutoDelete, "internal": x.Internal, "arguments": x.Arguments})
		}
	}
	for _, b := range v.Bindings(vhost) {
		if v.HasHost(b.VHost) && b.Source != "" && (!b.ToQueue || exported[[2]string{b.VHost, b.Destination}]) {
			all.add("bindings", operations.EncodeBinding(&b))
		}
	}
	return all
}
