package configimport

import (
	"strings"
	"testing"
)

func TestKafkaCheckIntervalsAreSkipped(t *testing.T) {
	for _, text := range []string{"log.retention.check.interval.ms=1000", "producer.id.expiration.check.interval.ms=1000"} {
		r, err := importFiles(t, Options{}, kafkaFile, text)
		if err != nil {
			t.Fatal(err)
		}
		expect(t, text, r, "", "#   applies only to Kafka's internals")
	}
}

func TestPrincipalMappingRulesAreConverted(t *testing.T) {
	const (
		key       = "ssl.principal.mapping.rules"
		rules     = "RULE:^CN=(?<name>.*?),OU=.*$/${name}/L,DEFAULT"
		converted = `kafka.settings."` + key + `" = "` + rules + `"`
		absent    = `!kafka.settings."` + key
		listeners = "listeners=A://:9093,B://:9094\nlistener.security.protocol.map=A:SSL,B:SSL\n"
		a, b      = "listener.name.a." + key, "listener.name.b." + key
	)
	for _, c := range [][]string{ // server.properties, unresolved settings, lines of the output
		{listeners + key + "=" + rules, "", converted},
		{listeners + key + "=DEFAULT", "", `kafka.settings."` + key + `" = "DEFAULT"`},
		{listeners + key + "=RULE:^CN=(?!a)(.*)$/$1/", key, absent},
		{listeners + key + "=RULE:^CN=${env:NAME}$/a/", key, absent},
		{listeners + key + "=RULE:.*/x/\n" + a + "=" + rules + "\n" + b + "=" + rules, "", converted},
		{listeners + a + "=" + rules, a, absent},
		{"listeners=PLAINTEXT://:9092\n" + key + "=" + rules, "", absent},
	} {
		r, err := importFiles(t, Options{}, kafkaFile, c[0])
		if err != nil {
			t.Fatal(err)
		}
		expect(t, c[0], r, c[1], c[2:]...)
	}
	r := ReadContainer(Container{Environment: []string{"KAFKA_SSL_PRINCIPAL_MAPPING_RULES=" + rules}, Root: t.TempDir()})
	expect(t, "variable", r, "", converted)
}

func TestOldHostAndPortSettingsAreConverted(t *testing.T) {
	for text, want := range map[string]string{
		"advertised.host.name=mq\nadvertised.port=19092\nlisteners=PLAINTEXT://:9092": `kafka.advertised-listeners = ["PLAINTEXT://mq:19092"]`,
		"advertised.host.name=mq\nport=9094":                                          `kafka.advertised-listeners = ["PLAINTEXT://mq:9094"]`,
		"host.name=10.0.0.1\nport=9094":                                               `kafka.listen = "10.0.0.1:9094"`,
		"port=9094\nlisteners=PLAINTEXT://:9095":                                      `kafka.listen = "0.0.0.0:9095"`,
	} {
		r, err := importFiles(t, Options{}, kafkaFile, text)
		if err != nil {
			t.Fatal(err)
		}
		expect(t, text, r, "", want)
	}
}

func TestBrokerZeroIsNotSaidToShiftTheOtherIDs(t *testing.T) {
	const text = "broker.id=0\nzookeeper.connect=zk:2181"
	r, err := importFiles(t, Options{}, kafkaFile, text)
	if err != nil {
		t.Fatal(err)
	}
	if id := r.Lines[0]; id.Status != Warning || !strings.Contains(id.Why, "if another broker has that ID") {
		t.Errorf("got the status %v (%s), want a warning about the ID of broker 1", id.Status, id.Why)
	}
}

func TestOnlyListedTuningIsSkippedSilently(t *testing.T) {
	for _, c := range []struct {
		file, key string
		want      Status
	}{
		{kafkaFile, "max.widgets", Warning},
		{kafkaFile, "socket.send.buffer.bytes", Skipped},
		{"rabbitmq.conf", "vhost_max", Warning},
		{"rabbitmq.conf", "net_ticktime", Skipped},
		{"rabbitmq.conf", "quorum_queue.initial_cluster_size", Imported},
		{"broker.conf", "maxWidgets", Warning},
		{"broker.conf", "sendMessageThreadPoolNums", Skipped},
	} {
		r, err := importFiles(t, Options{}, c.file, c.key+" = 5")
		if err != nil {
			t.Fatal(err)
		}
		if got := r.Lines[0]; got.Status != c.want {
			t.Errorf("%s: got the status %v (%s), want %v", c.key, got.Status, got.Why, c.want)
		}
	}
}
