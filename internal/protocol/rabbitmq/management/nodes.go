package management

import (
	"maps"
	"os"
	"runtime"
	"slices"
	"strconv"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/util/prom"
	"trine/internal/util/uptime"
)

// nodeAPI has the handlers for nodes.
type nodeAPI struct{ *Server }

func (s nodeAPI) routes() []route {
	return []route{
		{"GET", "nodes", monitors, false, s.nodes},
		{"GET", "nodes/*", monitors, false, s.node},
		{"GET", "nodes/*/memory", monitors, false, s.memory},
	}
}

func (s nodeAPI) allNodes(c *call) []object {
	known := map[core.NodeID]object{}
	for _, p := range s.gather(c, "info") {
		known[p.Node] = p.Info
	}
	all := []object{}
	for _, n := range s.f.Core().Cluster().Nodes() {
		o := known[n.Node]
		if o == nil {
			o = object{}
		}
		o["name"], o["type"], o["running"] = topology.NodeName(n.Node), "disc", n.Reachable()
		o["rack"], o["disk_free_alarm"], o["being_drained"] = n.Rack, n.Cramped, drained(&n)
		all = append(all, o)
	}
	return all
}

func (s nodeAPI) nodes(c *call) (any, error) {
	return c.list(s.allNodes(c))
}

func (s nodeAPI) node(c *call) (any, error) {
	return one(with(s.allNodes(c), "name", c.arg(1)))
}

// memory breaks a node's memory down as far as this runtime knows it.
func (s nodeAPI) memory(c *call) (any, error) {
	o, err := s.node(c)
	if err != nil {
		return nil, err
	}
	used, ok := o.(object)["mem_breakdown"]
	if !ok {
		return object{"memory": "not_available"}, nil
	}
	return object{"memory": used}, nil
}

// nodeInfo is what this node knows of itself.
func (s nodeAPI) nodeInfo() object {
	fdTotal, fdUsed := prom.Descriptors()
	rss := prom.Resident()
	o := object{"os_pid": strconv.Itoa(os.Getpid()), "uptime": uptime.Since(s.since).Milliseconds(),
		"processors": runtime.GOMAXPROCS(0), "run_queue": prom.Runtime("/sched/goroutines/runnable:goroutines"),
		"fd_total": fdTotal, "fd_used": fdUsed, "sockets_total": fdTotal,
		"proc_total": procTotal, "proc_used": runtime.NumGoroutine(),
		"mem_used": rss, "mem_limit": prom.MemoryLimit(), "mem_alarm": s.o.Short(), "mem_calculation_strategy": "rss",
		"gc_num":             prom.Runtime("/gc/cycles/total:gc-cycles"),
		"gc_bytes_reclaimed": prom.Runtime("/gc/heap/frees:bytes"),
		"rates_mode":         "basic", "exchange_types": exchangeTypes(), "partitions": s.apart(),
		"auth_mechanisms": s.mechanisms(),
		"applications":    []object{{"name": "trine", "description": "Trine", "version": s.build}},
		"contexts":        contexts(healthAPI(s).own()), "enabled_plugins": []string{"rabbitmq_management"},
		"config_files": []string{}, "db_dir": s.o.Dir, "log_files": []string{},
		"net_ticktime": 1, "cluster_links": []object{}}
	connections, _, _ := s.f.Sizes()
	o["sockets_used"] = connections
	_, churn := s.sampler.node(false)
	maps.Copy(o, churnObject(&churn))
	if s.o.Disk != nil {
		o["disk_free"], o["disk_free_limit"] = s.o.Disk()
	}
	o["mem_breakdown"] = breakdown(rss)
	return o
}

// mechanisms lists the SASL mechanisms. EXTERNAL needs a TLS listener that verifies client certificates.
func (s nodeAPI) mechanisms() []object {
	external := slices.ContainsFunc(s.o.TLS, func(l Secured) bool { return l.Protocol == protocols["amqps"] && l.CA != "" })
	return []object{{"name": "PLAIN", "description": "SASL PLAIN", "enabled": true},
		{"name": "AMQPLAIN", "description": "AMQPLAIN", "enabled": true},
		{"name": "ANONYMOUS", "description": "SASL ANONYMOUS", "enabled": true},
		{"name": "EXTERNAL", "description": "SASL EXTERNAL", "enabled": external}}
}

// apart names the nodes that this one does not hear, though the cluster holds them alive.
func (s nodeAPI) apart() []string {
	names := []string{}
	for _, n := range s.f.Core().Cluster().Nodes() {
		if n.Alive && n.Silent {
			names = append(names, topology.NodeName(n.Node))
		}
	}
	return names
}

// unknown are the parts of memory that RabbitMQ tells apart and this runtime does not:
// shown as nothing, since tools insist on them.
var unknown = []string{"connection_readers", "connection_writers", "connection_channels",
	"connection_other", "queue_procs", "quorum_queue_procs", "quorum_queue_dlx_procs",
	"stream_queue_procs", "stream_queue_replica_reader_procs", "stream_queue_coordinator_procs",
	"plugins", "metadata_store", "other_proc", "metrics", "mgmt_db", "mnesia", "quorum_ets",
	"metadata_store_ets", "other_ets", "msg_index", "code", "atom"}

// breakdown is where the memory is, as far as this runtime knows it.
func breakdown(rss uint64) object {
	o := object{"total": object{"rss": rss, "allocated": prom.Runtime("/memory/classes/total:bytes"),
		"erlang": prom.Runtime("/memory/classes/heap/objects:bytes")}, "strategy": "rss",
		"binary":               prom.Runtime("/memory/classes/heap/objects:bytes"),
		"allocated_unused":     prom.Runtime("/memory/classes/heap/free:bytes"),
		"reserved_unallocated": prom.Runtime("/memory/classes/heap/released:bytes"),
		"other_system":         prom.Runtime("/memory/classes/metadata/other:bytes")}
	for _, name := range unknown {
		o[name] = 0
	}
	return o
}

// procTotal stands for no limit of what RabbitMQ calls processes.
const procTotal = 1<<31 - 1
