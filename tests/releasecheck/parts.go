package main

// part is a unit of the check that passes or fails as a whole. The first word of its name is its group.
type part struct {
	name    string
	minutes int    // an estimate for two cores, without downloads
	script  string // for bash, in the root of the repository; it fails at the first command that fails
}

// overrides are the environment variables that would test another binary, or less than a part says.
var overrides = []string{"TRINE", "TRINE_TEST_BINARY", "SIM_SEED", "SIM_SEEDS", "SIM_SHARDS", "LAYOUTS", "CLIENTS", "SUITE_ARGS",
	"HA_CLIENTS", "HA_CPU_LOAD", "SEQUENCE_SEEDS", "SEQUENCE_SCRIPT", "TRINE_PREVIOUS_BINARY"}

// prelude precedes each script.
const prelude = `set -euo pipefail
gotest() { go test -v -count=1 -vet=off -p 1 -timeout 60m -tags "$@"; }
simulate() { GOGC=400 gotest full "$@" ./internal/sim; }
stage() {
	tests/install --long
	# Other parts run all cases of these tests.
	local sampled='StoredDataOfEarlierReleasesOpens|NodesAreUpgradedOneByOne|SampleOfCopies|SampleOfDisturbances|LargestMessageSurvives'
	sampled+='|WorkloadsStayWithinLimits'
	go tool gotestsum --format pkgname --raw-command -- tests/packages "$1" "^Test($sampled)"
}
public() {
	tests/install
	make build
	GOFLAGS= TRINE=$PWD/bin/trine LAYOUTS=${LAYOUTS:-three} tests/suites/run "$@"
}
seeds='Seeds|TransactionsAreRead' slow='WithAutomaticRepair|AfterOverload|WhenAllWorkIsSplit|TransactionsAreRead'
safety='SeedsLoseNothing|SeedsSurvive' status='Seeds.*Status' features='SeedsKeepTiered|SeedsKeepAStandby'
subjects='./tests/sequences/... ./tests/protocol/amqp10conformance ./tests/protocol/mqttconformance'
set -x
`

// parts are in the order in which they run. No two of them run the same test in the same way: the groups full and sim
// together contain the full tier, and no test has fewer seeds here than there.
var parts = []part{
	{"full-quick", 12, `make test-go`},
	{"full-lint", 5, `make lint`},
	{"full-race", 18, `make race`},
	{"full-longest", 13, `stage longest`},
	{"full-others", 11, `stage others`},

	{"sim-scripts", 6, `simulate -skip "$seeds"`},
	{"sim-safety", 10, `SIM_SEEDS=200 simulate -run "$safety" -skip "$slow"`},
	{"sim-status", 10, `SIM_SEEDS=200 simulate -run "$status"`},
	{"sim-seeds", 8, `SIM_SEEDS=200 simulate -run "$seeds" -skip "$safety|$status|$slow|$features"`},
	{"sim-slow", 3, `SIM_SEEDS=30 simulate -run "$slow"`},
	{"sim-features", 6, `SIM_SEEDS=1000 simulate -run "$features"`},
	{"sim-audit", 10, `SIM_SHARDS=audit SIM_SEEDS=3 simulate -run "$seeds" -skip WithRareFaults`},

	{"suites-copies", 6, `gotest full,long -run AllCopies ./tests/failure/copies`},
	{"suites-connected", 10, `gotest full,long -run AllDisturbances ./tests/failure/connected`},
	{"suites-settings", 10, `gotest full,long -run InAllColumns ./tests/failure/settings`},
	{"suites-workloads", 40, `STALLED=all WORKLOAD_SEEDS=1-200 gotest full ./tests/failure/workloads`},
	{"suites-churn", 10, `CHURN_N=200 CHURN_NODES=3 gotest full ./tests/failure/churn`},
	{"suites-archives", 5, `ARCHIVES=all gotest full -run StoredDataOfEarlierReleases ./tests/released`},
	{"suites-sizes", 4, `gotest full,long -run LargestMessageSurvives ./tests/protocol/sizes`},
	{"suites-mqtt", 6, `gotest full,long -run 'AtScale|WillsOfASilentNodeArriveAfter' ./tests/failure/mqttfaults`},
	{"suites-long", 8, `
		tests/install --long
		gotest full,long -run 'OtherClientsOnOneNode|ProtonClients|JavaClientsSurvive|ManyKilledLeaders|EveryValueHasAnEffect' \
			./tests/protocol/rabbitmqclients ./tests/failure/tieredstorage ./tests/operation/helm`},
	{"suites-ha-faults", 15, `
		tests/install --long
		gotest full,long -skip FullCPULoad ./tests/failure/highavailability`},
	{"suites-ha-load", 12, `
		tests/install --long
		gotest full,long -run FullCPULoad ./tests/failure/highavailability`},
	{"suites-tiered", 10, `
		tests/install --long
		TRINE_TEST_TIERED=1 gotest full,long ./tests/protocol/clients ./tests/protocol/rabbitmqclients`},
	{"suites-replicated", 15, `LAYOUTS=replicated public amqp091-go amqplib kombu py-amqp aio-pika rabbit-hole go-amqp`},
	{"suites-amqp", 17, `public amqp091-go amqplib kombu py-amqp aio-pika js-tutorials rabbit-hole go-amqp stream-go celery`},
	{"suites-rabbitmqadmin", 7, `public rabbitmqadmin`},
	{"suites-checkouts", 4, `public pika tutorials`}, // fails unless PIKA and TUTORIALS are set
	{"suites-kafka", 13, `public franz-go kcat kafka kafka-faults kafka-reassign`},
	{"suites-pipelines", 10, `public connect spark flink`},
	{"suites-versions", 6, `public matrix`},

	{"sequences-faults", 35, `SEQUENCE_SEEDS=1-300 gotest full -run SequencesSurviveFaults $subjects`},
	{"sequences-release", 20, `gotest full,long -run SequencesAgreeWithPreviousRelease $subjects`},
	{"sequences-rabbitmq", 20, `
		for version in 3.10 4.2 4.3; do bench/peers/rabbitmq/rabbitmq install $version; done
		gotest full,rabbitmq -run SequencesAgreeWithPeer ./tests/sequences/{amqp091,streams} ./tests/protocol/amqp10conformance`},
	{"sequences-kafka", 5, `
		export KAFKA_VERSION=4.2.0
		bench/peers/kafka/kafka install
		gotest full,kafka -run SequencesAgreeWithPeer ./tests/sequences/kafka`},
	{"sequences-rocketmq", 8, `
		bench/peers/rocketmq/rocketmq install 5.3.3
		gotest full,rocketmq -run SequencesAgreeWithPeer ./tests/sequences/rocketmq`},
	{"sequences-mosquitto", 10, `
		PATH=$PATH:/usr/sbin command -v mosquitto || DEBIAN_FRONTEND=noninteractive apt-get install -y mosquitto
		gotest full,mosquitto -run SequencesAgreeWithPeer ./tests/protocol/mqttconformance`},

	{"peers-rabbitmq310", 2, `
		bench/peers/rabbitmq/rabbitmq install 3.10
		gotest full,rabbitmq -run RabbitMQ310 ./tests/migration/fromrabbitmq`},
	{"peers-rabbitmq42", 7, `
		tests/install
		export RABBITMQ_CONDA_PREFIX=${RABBITMQ_CONDA_PREFIX:-${PEERS_DIR:-/tmp/trine-peers}/rabbitmq/conda-4.2}
		bench/peers/rabbitmq/rabbitmq install 4.2
		PEERS_DIR=$(mktemp -d) gotest full,rabbitmq -run 'WithRabbitMQ|FromRabbitMQ' \
			./tests/migration/{shovels,federation,fromrabbitmq} ./tests/protocol/mqttclients ./internal/util/pcre
		recording=tests/security/ldap/testdata/rabbitmq.txt before=$(mktemp)
		cp "$recording" "$before"
		trap 'cp "$before" "$recording"; rm "$before"' EXIT
		gotest full,rabbitmq -run RecordRabbitMQ ./tests/security/ldap
		diff -u "$before" "$recording"`},
	{"peers-rabbitmq43", 8, `
		tests/install --long
		bench/peers/rabbitmq/rabbitmq install 4.3
		gotest full,long,rabbitmq -run 'OnRabbitMQ|^TestRabbitMQMa' \
			./tests/protocol/{rabbitmqclients,stomp,mqttclients,amqp10conformance} ./tests/security/ldap`},
	{"peers-kafka", 5, `
		tests/install
		bench/peers/kafka/kafka install
		gotest full,kafka -run ApacheKafka ./tests/migration/kafkamigration`},
	{"peers-rocketmq", 10, `
		tests/install
		bench/peers/rocketmq/rocketmq install 5.3.3 4.9.7
		gotest full,rocketmq ./tests/migration/rocketmqmigration`},
	{"peers-mosquitto", 1, `
		PATH=$PATH:/usr/sbin command -v mosquitto || DEBIAN_FRONTEND=noninteractive apt-get install -y mosquitto
		gotest full,mosquitto -run Mosquitto ./tests/protocol/mqttconformance`},

	{"drill-faults", 11, `
		make build
		bin/trine drill run --all --runs 2
		bin/trine drill site-loss`},
	{"drill-upgrades", 14, `UPGRADES=all gotest full -run NodesAreUpgradedOneByOne ./internal/drill`},
	{"soak", 11, `make soak SEED=1 DURATION=10m`},

	// The required share applies to the whole sample, so it is not divided by area.
	{"mutants-known", 6, `make mutants MUTANTS="-run '^\S+ known: '"`},
	{"mutants-generated", 20, `make mutants MUTANTS="-run '^\S+ \S+\.go '"`},

	{"packages", 14, `
		tests/install
		GOFLAGS= make dist
		tests/releasecheck/packages`},
}
