package configimport

import (
	"strings"
	"testing"
)

func TestVariablesOfOtherImagesAreConvertedOrUnresolved(t *testing.T) {
	for _, c := range []struct {
		variables, unresolved, line string
		login, guestClosed          bool
	}{
		{"HOME=/root KAFKA_HEAP_OPTS=-Xmx1g KAFKA_SERVICE_PORT_TLS=9093 KAFKA_ZOOKEEPER_PORT_2181_TCP=tcp://a:1", "", "!kafka", false, false},
		{"RABBITMQ_DEFAULT_USER=shop RABBITMQ_DEFAULT_PASS=a$(b)", "", `amqp.settings."default_pass" = "a$(b)"`, true, false},
		{"RABBITMQ_DEFAULT_PASS=x KAFKA_LISTENERS=PLAINTEXT://:9092", "", `kafka.listen = "0.0.0.0:9092"`, false, false},
		{"RABBITMQ_USERNAME=admin", "", `amqp.settings."default_user" = "admin"`, false, false},
		{"RABBITMQ_PASSWORD_FILE=/p", "", `amqp.settings."default_user" = "user"`, true, false},
		{"RABBITMQ_LOAD_DEFINITIONS=yes RABBITMQ_DEFINITIONS_FILE=/d", "", `amqp.definitions = "/d"`, true, true},
		{"RABBITMQ_NODE_IP_ADDRESS=127.0.0.1", "", `amqp.listen = "127.0.0.1:5672"`, false, false},
		{"RABBITMQ_SSL_CERTFILE=/c RABBITMQ_SSL_VERIFY=verify_peer RABBITMQ_SSL_FAIL_IF_NO_PEER_CERT=yes", "", "tls.require-client-cert = true", false, false},
		{"RABBITMQ_ENABLE_LDAP=yes", "RABBITMQ_ENABLE_LDAP", "!amqp", false, false},
		{"RABBITMQ_CONFIG_FILE=/a", "RABBITMQ_CONFIG_FILE", "!amqp", true, true},
		{"KAFKA_PORT=29092 KAFKA_HOST_NAME=broker", "", "!kafka", false, false},
		{"KAFKA_PORT=9094 KAFKA_ADVERTISED_HOST_NAME=mq", "", `kafka.listen = "0.0.0.0:9094"`, false, false},
		{"KAFKA_CFG_NUM_PARTITIONS=3", "", "kafka.partitions = 3", false, false},
		{"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:29092,HOST://localhost:9092", "", `kafka.listeners = ["HOST://0.0.0.0:9092"]`, false, false},
		{"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:19092", "", `kafka.listeners = ["DEFAULT://0.0.0.0:9092"]`, false, false},
		{"KAFKA_LISTENERS=SASL_PLAINTEXT://:9092", "", `kafka.listen = "0.0.0.0:9092"`, true, true},
		{"KAFKA_CFG_LISTENERS=SSL://:9093", "", "tls.require-client-cert = true", true, true},
		{"KAFKA_LISTENERS=x", "KAFKA_LISTENERS", "!kafka", true, true},
		{"KAFKA_OPTS=-Djava.security.auth.login.config=/j", "KAFKA_OPTS", "!kafka", true, true},
		{"KAFKA_JMX_OPTS=-Dcom.sun.management.jmxremote.authenticate=false", "", "!kafka", false, false},
		{"KAFKA_CFG_NODE_ID=0 KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@a:1,1@b:1", "", `peers = ["1=a:7400", "2=b:7400"]`, false, false},
		{"KAFKA_ZOOKEEPER_CONNECT=zk:2181", "KAFKA_ZOOKEEPER_CONNECT", "!peers", false, false},
		{"NAMESRV_ADDR=a:9876;b:9876", "", `rocketmq.nameservers = ["a:9876", "b:9876"]`, false, false},
	} {
		r := ReadContainer(Container{Environment: strings.Fields(c.variables), Root: t.TempDir()})
		expect(t, c.variables, r, c.unresolved, c.line)
		if r.LoginRequired != c.login || r.GuestClosed != c.guestClosed {
			t.Errorf("%s: login required %v, guest closed %v", c.variables, r.LoginRequired, r.GuestClosed)
		}
	}
}
