package outage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/launch"
	"trine/internal/rocketclient"
)

// kafkaBalancedPort is the port of the listener on which Apache Kafka advertises the load balancer.
const kafkaBalancedPort = 9094

// StartPeer starts "rabbitmq", "kafka" or "rocketmq" with its script in internal/drill/peers, and waits until all
// nodes have joined. The cluster serves both direct clients and those of [Site.StartBalancer].
func StartPeer(ctx context.Context, config Config, name string) (*Site, error) {
	return newSite(config, func(s *Site) error {
		script := filepath.Join(config.Repository, "internal/drill/peers", name)
		// At this rate, Java's optimizing compiler would only take CPU time away from the brokers.
		env := []string{"JIT_LEVEL=1", "RABBITMQ_INSTALLATION=" + rabbitMQPrefix() + "/lib/rabbitmq",
			fmt.Sprintf("PATH=%s/lib/erlang/bin:%[1]s/bin:%s", rabbitMQPrefix(), os.Getenv("PATH"))}
		about := exec.CommandContext(ctx, script, "about")
		about.Env, about.Stderr = append(os.Environ(), env...), os.Stderr
		out, err := about.Output()
		if err != nil {
			return fmt.Errorf("%s about: %w", script, err)
		}
		p := peer{s, name}
		s.Broker, s.broker, s.writeHAProxyConfig = strings.TrimSpace(string(out)), p, p.writeHAProxyFile
		for _, m := range s.machines {
			m.broker = m.service(name, script, p.arguments(m)...)
			m.broker.Env = env
			if err := m.broker.Start(); err != nil {
				return err
			}
		}
		if _, err := s.Leader(ctx); err != nil || name != "rabbitmq" {
			return err
		}
		_, err = p.rabbitMQEval(`rabbit_auth_backend_internal:add_user(<<"app">>, <<"a long password">>, <<"test">>),
			rabbit_auth_backend_internal:set_permissions(<<"app">>, <<"/">>, <<".*">>, <<".*">>, <<".*">>, <<"test">>).`)
		return err
	})
}

// rabbitMQPrefix returns where `bench/peers/rabbitmq/rabbitmq install 4.2` installs RabbitMQ.
func rabbitMQPrefix() string {
	return cmp.Or(os.Getenv("RABBITMQ_CONDA_PREFIX"), cmp.Or(os.Getenv("PEERS_DIR"), "/tmp/trine-peers")+"/rabbitmq/conda-4.2")
}

// peer is a cluster of another broker.
type peer struct {
	*Site
	name string
}

func (p peer) arguments(m *machine) []string {
	node := launch.Node{ID: m.id, Host: p.network.IP(m.id), Data: m.path("/var/lib/broker"),
		Peers: launch.Peers(m.id, Machines, func(id int) string { return launch.Address(p.network.IP(id), "listen") })}
	return node.Process("", "--layout", "dledger", "--nameservers", strings.Join(p.addresses(1, 9876), ","),
		"--balanced", fmt.Sprintf("%s:%d", p.Floating(), 9092+100*m.id)).Args
}

// leader fails until all nodes have joined.
func (p peer) leader(ctx context.Context) (int, error) {
	switch p.name {
	case "rabbitmq":
		return p.khepriLeader()
	case "kafka":
		return p.activeController(ctx)
	}
	return p.dledgerLeader(ctx, "TBW102") // every broker has this topic
}

func (p peer) rabbitMQEval(expression string) (string, error) {
	m := p.machines[0]
	// With several schedulers that wait for each other, the command can take minutes on a busy machine.
	return m.shell(fmt.Sprintf("ERL_FLAGS='+S 1 +sbwt none +sbwtdcpu none +sbwtdio none' HOME=%s ERL_INETRC=%[1]s/inetrc PATH=%[2]s/lib/erlang/bin:%[2]s/bin:$PATH "+
		"%[2]s/lib/rabbitmq/sbin/rabbitmqctl -n rabbit1@node-1 eval '%[3]s'", m.path("/var/lib/broker"), rabbitMQPrefix(), expression))
}

var khepriLeaderOfThree = regexp.MustCompile(`\{3,\s*\{rabbitmq_metadata,\s*'rabbit(\d)@`)

func (p peer) khepriLeader() (int, error) {
	for _, m := range p.machines {
		if !strings.Contains(m.broker.Output(), "Server startup complete") {
			return 0, fmt.Errorf("%s has not started", m.broker.Name)
		}
	}
	out, err := p.rabbitMQEval("{length(rabbit_nodes:list_running()), ra_leaderboard:lookup_leader(rabbitmq_metadata)}.")
	match := khepriLeaderOfThree.FindStringSubmatch(out)
	if match == nil {
		return 0, errors.Join(fmt.Errorf("expected three nodes and their metadata leader, got %q", out), err)
	}
	return strconv.Atoi(match[1])
}

func (p peer) activeController(ctx context.Context) (int, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(p.addresses(1, 9092)...))
	if err != nil {
		return 0, err
	}
	defer client.Close()
	metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client)
	if err != nil || len(metadata.Brokers) < Machines {
		return 0, errors.Join(errors.New("not all brokers have registered"), err)
	}
	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	quorum, err := request.RequestWith(ctx, client)
	if err != nil || len(quorum.Topics) != 1 || len(quorum.Topics[0].Partitions) != 1 || quorum.Topics[0].Partitions[0].LeaderID < 1 {
		return 0, errors.Join(errors.New("no controller is active"), err)
	}
	return int(quorum.Topics[0].Partitions[0].LeaderID), nil
}

// dledgerLeader fails unless every NameServer lists all three brokers for the topic.
func (p peer) dledgerLeader(ctx context.Context, topic string) (int, error) {
	var master string
	for _, nameServer := range p.addresses(1, 9876) {
		groups, err := rocketclient.LookUpBrokers(ctx, nameServer, topic)
		if master = groups["group"][rocketclient.MasterID]; master == "" || len(groups["group"]) < Machines {
			return 0, errors.Join(fmt.Errorf("NameServer %s lists the brokers %v for topic %s", nameServer, groups, topic), err)
		}
	}
	return strconv.Atoi(strings.TrimSuffix(strings.TrimPrefix(master, p.prefix()), ":10911"))
}

func (p peer) createKafkaTopic(ctx context.Context, name string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(p.addresses(1, kafkaPort)...))
	if err != nil {
		return err
	}
	defer client.Close()
	const defaultReplicas = -1
	if _, err := kadm.NewClient(client).CreateTopic(ctx, partitions, defaultReplicas, nil, name); err != nil {
		return fmt.Errorf("create topic %s: %w", name, err)
	}
	return nil
}

// createRocketTopic creates the topic on every broker, because followers copy topics only every 10 s.
func (p peer) createRocketTopic(ctx context.Context, name string, _ bool) error {
	const defaultQueues = 8
	for _, address := range p.addresses(1, 10911) {
		if _, err := rocketclient.Call(ctx, address, rocketclient.CreateTopic, rocketclient.TopicFields(name, defaultQueues), ""); err != nil {
			return fmt.Errorf("create topic %s on %s: %w", name, address, err)
		}
	}
	return await(ctx, startTimeout, func() error {
		_, err := p.dledgerLeader(ctx, name)
		return err
	})
}

// writeHAProxyFile uses the intervals and options of `trine config haproxy`, with TCP checks. RocketMQ's brokers are
// not included: only the DLedger leader accepts writes, and clients get its address from the NameServers.
func (p peer) writeHAProxyFile(m *machine) error {
	front := map[string]int{"rabbitmq": 5672, "kafka": 9092, "rocketmq": 9876}[p.name]
	back := front
	if p.name == "kafka" {
		back = kafkaBalancedPort
	}
	var b strings.Builder
	b.WriteString("global\n maxconn 1000\ndefaults\n mode tcp\n timeout connect 500ms\n timeout client 1h\n timeout server 1h\n" +
		" retries 6\n option redispatch 1\nbackend ready\n")
	for id := 1; id <= Machines; id++ {
		fmt.Fprintf(&b, " server node%d %s:%d check inter 300ms fastinter 100ms fall 2 rise 5\n", id, p.network.IP(id), back)
	}
	listen := func(port int, ids ...int) {
		fmt.Fprintf(&b, "listen port-%d\n bind %s:%[1]d transparent\n source %[2]s\n", port, p.Floating())
		for _, id := range ids {
			fmt.Fprintf(&b, " server node%d %s:%d track ready/node%[1]d on-marked-down shutdown-sessions\n", id, p.network.IP(id), back)
		}
	}
	listen(front, 1, 2, 3)
	for id := 1; p.name == "kafka" && id <= Machines; id++ {
		listen(front+100*id, id)
	}
	return os.WriteFile(m.path("/etc/haproxy/haproxy.cfg"), []byte(b.String()), 0o644)
}
