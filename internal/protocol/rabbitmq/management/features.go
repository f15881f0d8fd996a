package management

import (
	"slices"

	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/operations"
)

// featureAPI has the handlers for feature flags.
type featureAPI struct{ *Server }

func (s featureAPI) routes() []route {
	return []route{
		{"GET", "feature-flags", managers, false, s.featureFlags},
		{"PUT", "feature-flags/*/enable", administrators, false, change(s.Server, s.enableFeature)},
		{"GET", "deprecated-features", managers, false, s.deprecated},
		{"GET", "deprecated-features/used", managers, false, s.deprecatedUsed},
	}
}

type featureFlag struct{ name, desc string }

// flags are RabbitMQ 4.0's feature flags whose feature Trine has: tools ask for them
// before they use it.
var flags = []featureFlag{
	{"classic_queue_type_delivery_support", "Bug fix for classic queue deliveries using mixed versions"},
	{"detailed_queues_endpoint", "/api/queues/detailed"},
	{"direct_exchange_routing_v2", "Direct exchange routing by key lookup"},
	{"drop_unroutable_metric", "Metric for dropped unroutable messages"},
	{"empty_basic_get_metric", "Metric for basic.get requests on empty queues"},
	{"feature_flags_v2", "Feature flags subsystem, version 2"},
	{"implicit_default_bindings", "Implicit bindings to the default exchange"},
	{"listener_records_in_ets", "Cluster-wide listener information"},
	{"maintenance_mode_status", "Node maintenance status"},
	{"message_containers_deaths_v2", "Dead-letter cycle detection"},
	{"quorum_queue", "Quorum queues"},
	{"quorum_queue_non_voters", "Non-voting quorum queue replicas"},
	{"rabbit_exchange_type_local_random", "The x-local-random exchange type"},
	{"restart_streams", "Stream leadership transfer"},
	{"stream_filtering", "Stream filtering"},
	{"stream_queue", "Stream queues"},
	{"tracking_records_in_ets", "Cluster-wide connection tracking"},
	{"user_limits", "Per-user connection and channel limits"},
	{"virtual_host_metadata", "Virtual host descriptions and tags"},
	{"khepri_db", "Cluster metadata is replicated with Raft"},
	{"message_containers", "Messages are stored in the format of their protocol"},
	{"rabbitmq_4.0.0", "Features of RabbitMQ 4.0"},
	{"rabbitmq_4.1.0", "Features of RabbitMQ 4.1"},
	{"rabbitmq_4.2.0", "Features of RabbitMQ 4.2"},
	{"rabbitmq_4.3.0", "Features of RabbitMQ 4.3"},
	{"stream_single_active_consumer", "Single active consumer for streams"},
}

func (s featureAPI) featureFlags(*call) (any, error) {
	all := []object{}
	for _, f := range flags {
		all = append(all, object{"name": f.name, "desc": f.desc, "doc_url": "", "state": "enabled",
			"stability": "required", "provided_by": "rabbit"})
	}
	return all, nil
}

// deprecations are features of RabbitMQ that it will drop, and that Trine keeps.
var deprecations = []string{"amqp_address_v1", "classic_queue_mirroring", "global_qos", "management_metrics_collection",
	"queue_master_locator", "ram_node_type", "transient_nonexcl_queues"}

func deprecation(name string) object {
	return object{"name": name, "desc": "", "deprecation_phase": "permitted_by_default", "doc_url": "", "provided_by": "rabbit"}
}

func (s featureAPI) deprecated(*call) (any, error) {
	all := []object{}
	for _, name := range deprecations {
		all = append(all, deprecation(name))
	}
	return all, nil
}

// deprecatedUsed lists the deprecated features that some policy or queue uses.
func (s featureAPI) deprecatedUsed(*call) (any, error) {
	used := map[string]bool{}
	for _, p := range s.f.View().Policies("") {
		if p.Definition.HaMode != "" {
			used["classic_queue_mirroring"] = true
		}
		if p.Definition.MasterLocator != "" {
			used["queue_master_locator"] = true
		}
	}
	for _, q := range s.f.View().Queues("") {
		if !q.Durable && !q.Exclusive {
			used["transient_nonexcl_queues"] = true
		}
		if q.Arguments["x-queue-master-locator"] != nil {
			used["queue_master_locator"] = true
		}
	}
	all := []object{}
	for _, name := range deprecations {
		if used[name] {
			all = append(all, deprecation(name))
		}
	}
	return all, nil
}

// enableFeature has nothing to do, because all features are enabled.
func (s featureAPI) enableFeature(c *call, _ noQuery) (*operations.Op, error) {
	if _, err := c.body(); err != nil {
		return nil, err
	}
	if c.arg(1) != "all" && !slices.ContainsFunc(flags, func(f featureFlag) bool { return f.name == c.arg(1) }) {
		return nil, apijson.Bad("unsupported")
	}
	return new(operations.Op), nil
}
