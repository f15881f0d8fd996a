package configimport

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pelletier/go-toml/v2"
)

const (
	rabbitFile = "rabbitmq.conf"
	kafkaFile  = "server.properties"
	rocketFile = "broker.conf"
)

// importFiles writes pairs of a name and a text, and imports the first file.
func importFiles(t *testing.T, o Options, files ...string) (*Result, error) {
	t.Helper()
	return ReadFile(filepath.Join(writeFiles(t, files...), files[0]), o)
}

// writeFiles creates a directory with the given pairs of names and contents.
func writeFiles(t *testing.T, files ...string) string {
	t.Helper()
	dir := t.TempDir()
	for pair := range slices.Chunk(files, 2) {
		name := filepath.Join(dir, pair[0])
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(pair[1]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// expect checks the names of the unresolved settings, and the output's lines. A leading ! negates a line.
func expect(t *testing.T, source string, r *Result, unresolved string, lines ...string) {
	t.Helper()
	var names []string
	for _, l := range r.With(Unresolved) {
		names = append(names, l.Name)
	}
	if got := strings.Join(names, " "); got != unresolved {
		t.Errorf("%s\nunresolved: %q, want %q", source, got, unresolved)
	}
	out := r.TOML("source")
	if err := toml.Unmarshal(out, &map[string]any{}); err != nil {
		t.Errorf("%s\ninvalid TOML: %v\n%s", source, err, out)
	}
	for _, line := range lines {
		if text, absent := strings.CutPrefix(line, "!"); strings.Contains(string(out), "\n"+text) == absent {
			t.Errorf("%s\nwant %s in\n%s", source, line, out)
		}
	}
}

func TestSettingsAreConverted(t *testing.T) {
	const amqps = "listeners.ssl.default = 5671\nssl_options.cacertfile = ca.pem\n"
	const mutual = "listeners=SSL://:9093\nssl.truststore.type=PEM\nssl.truststore.location=ca.pem\n"
	const login, admin = `anonymous-from = ["none"]`, `amqp.settings."default_user" = "admin"`
	for _, c := range [][]string{ // file, text, lines of the output
		{rabbitFile, "listeners.tcp.default = 5673", `amqp.listen = "0.0.0.0:5673"`, login},
		{rocketFile, "tls.server.mode=disabled\ntls.server.certPath=a.pem", `rocketmq.settings."tls.server.mode" = "disabled"`, "!tls.cert"},
		{rocketFile, "tls.server.mode=enforcing\ntls.test.mode.enable=false\ntls.server.certPath=a.pem\ntls.server.keyPath=a.key\n" +
			"tls.server.need.client.auth=require\ntls.server.authClient=true\ntls.server.trustCertPath=ca.pem\ntls.client.authServer=true",
			`rocketmq.settings."tls.server.mode" = "enforcing"`, `tls.cert = "a.pem"`, `tls.key = "a.key"`, `tls.clients-ca = "ca.pem"`,
			"tls.require-client-cert = true"},
		{rabbitFile, "stream.listeners.tcp.1 = 5553\nstream.advertised_host = mq\nstream.advertised_port = 15553\nstream.heartbeat = 5",
			`amqp.stream-listen = "0.0.0.0:5553"`, `amqp.stream-advertised-host = "mq"`, "amqp.stream-advertised-port = 15553",
			`amqp.settings."stream.heartbeat" = "5"`},
		{rabbitFile, "stream.listeners.tcp = none\nstream.listeners.ssl.1 = 5551\nssl_options.certfile = a.pem\nstream.advertised_tls_host = mq",
			`amqp.stream-listen = "off"`, `amqp.stream-listen-tls = "0.0.0.0:5551"`, `tls.cert = "a.pem"`, `amqp.stream-advertised-tls-host = "mq"`},
		{rabbitFile, "listeners.tcp.v6 = ::1:5673", `amqp.listen = "[::1]:5673"`},
		{rabbitFile, "listeners.tcp.a = 5672\nlisteners.tcp = none", `amqp.listen = "off"`},
		{rabbitFile, "management.tcp.port = 8080\nmanagement.tcp.ip = ::", `http.listen = "[::]:8080"`},
		{rabbitFile, "management.listener.port = 8443\nmanagement.listener.ssl = true", `http.listen-tls = "0.0.0.0:8443"`, `http.listen = "off"`},
		{rabbitFile, "prometheus.tcp.port = 15692", `http.metrics = "0.0.0.0:15692"`},
		{rabbitFile, "loopback_users.guest = false", `amqp.loopback-users = []`},
		{rabbitFile, "loopback_users.a\\.b = true\nloopback_users.c = false", `amqp.loopback-users = ["a.b", "guest"]`},
		{rabbitFile, "loopback_users = none\nload_definitions = d.json", `amqp.loopback-users = ["guest"]`, `amqp.settings."default_user" = "trine-admin"`},
		{rabbitFile, "default_user = admin", admin, `amqp.default-pass-file = "password"`},
		{rabbitFile, "default_user = guest\ndefault_pass = guest", "!amqp."},
		{rabbitFile, "vm_memory_high_watermark.relative = 0.57", `memory-max = "57%"`},
		{rabbitFile, "vm_memory_high_watermark.relative = 0.4\nvm_memory_high_watermark.absolute = 2Gi", `memory-max = "2GiB"`},
		{rabbitFile, "heartbeat = 10\nheartbeat = 20# seconds", `amqp.settings."heartbeat" = "20"`},
		{rabbitFile, "default_vhost = 'a#b' # quoted", `amqp.settings."default_vhost" = "a#b"`},
		{rabbitFile, amqps, "!tls.clients-ca"},
		{rabbitFile, amqps + "ssl_options.verify = verify_peer\nssl_options.fail_if_no_peer_cert = true",
			`tls.clients-ca = "ca.pem"`, "tls.require-client-cert = true", `amqp.login-from = "none"`},
		{rabbitFile, amqps + "ssl_options.verify = verify_peer\nssl_options.fail_if_no_peer_cert = false\nauth_mechanisms.1 = PLAIN\n" +
			"auth_mechanisms.2 = EXTERNAL\nssl_cert_login_from = common_name", "!tls.require", `amqp.login-from = "common_name"`},
		{rabbitFile, amqps + "ssl_options.versions.1 = tlsv1.3", `tls.min-version = "1.3"`},

		{kafkaFile, "listeners=PLAINTEXT\\://\\:9092", `kafka.listen = "0.0.0.0:9092"`, "!anonymous-from"},
		{kafkaFile, "list\\\n  eners=\\\n  PLAINTEXT://:9\\u003092", `kafka.listen = "0.0.0.0:9092"`},
		{kafkaFile, "# a comment \\\nbroker.id: 3\nnum.partitions 4\nbroker.rack=a\\\\\nx.y=\\", "node = 3", "kafka.partitions = 4", `rack = "a\\"`},
		{kafkaFile, "broker.rack=a\\u0001\\nnode = 7", `rack = "a\u0001\u000Anode = 7"`, "!node"},
		{kafkaFile, "log.retention.hours=168\nlog.retention.hours=8760", `kafka.settings."log.retention.hours" = "8760"`},
		{kafkaFile, "group.min.session.timeout.ms=2000000\ngroup.max.session.timeout.ms=3000000",
			`kafka.settings."group.min.session.timeout.ms" = "2000000"`},
		{kafkaFile, "listeners=client://:9093\nlistener.security.protocol.map=client:sasl_ssl",
			`kafka.listen-tls = "0.0.0.0:9093"`, `kafka.listen = "off"`, login, admin},
		{kafkaFile, "listeners=A://:1,SSL://:2,C://:3\nlistener.security.protocol.map=SSL:PLAINTEXT\ncontroller.listener.names=c",
			`kafka.listeners = ["SSL_PLAIN://0.0.0.0:2"]`},
		{kafkaFile, "listeners=IN://:29092,OUT://:9092\nadvertised.listeners=OUT://localhost:9092,IN://broker:29092",
			`kafka.advertised-listeners = ["OUT://localhost:9092", "PLAINTEXT://broker:29092"]`},
		{kafkaFile, mutual + "ssl.client.auth=required", "tls.require-client-cert = true", `tls.clients-ca = "ca.pem"`, login},
		{kafkaFile, mutual, "!tls.clients-ca"},
		{kafkaFile, "authorizer.class.name=kafka.security.authorizer.AclAuthorizer", login},
		{kafkaFile, "node.id=1\ncontroller.quorum.voters=1@a:9093", "!peers"},
		{kafkaFile, "node.id=1\ncontroller.quorum.voters=0@a:9093,1@b:9093", "node = 2", `peers = ["1=a:7400", "2=b:7400"]`},
		{kafkaFile, "broker.id=-1\nauto.create.topics.enable=FALSE", "!node", "kafka.auto-create = false"},

		{rocketFile, "listenPort=10921\nbindAddress=10.0.0.1", `rocketmq.broker = "10.0.0.1:10921"`},
		{"namesrv.conf", "listenPort=9877", `rocketmq.nameserver = "0.0.0.0:9877"`},
		{rocketFile, "namesrvAddr=a:1;b:2;", `rocketmq.nameservers = ["a:1", "b:2"]`},
		{rocketFile, "<!--\n  See the License for permissions\n-->\nfileReservedTime=48", `rocketmq.settings."fileReservedTime" = "48"`},
		{rocketFile, "authenticationEnabled=true", login, admin},
	} {
		r, err := importFiles(t, Options{PasswordFile: "password"}, c[0], c[1])
		if err != nil {
			t.Errorf("%s: %v", c[1], err)
			continue
		}
		expect(t, c[1], r, "", c[2:]...)
	}
}

// TestCriticalSettingsWithoutEquivalentAreUnresolved checks the last setting of each text.
func TestCriticalSettingsWithoutEquivalentAreUnresolved(t *testing.T) {
	for file, texts := range map[string][]string{
		rabbitFile: {"auth_backends.1=ldap", "auth_mechanisms.1=EXTERNAL", "default_users.a.password=x", "proxy_protocol=true",
			"default_permissions.write=^$", "default_user_tags.administrator=false", "default_policies.operator.a.message_ttl=1",
			"cluster_formation.classic_config.nodes.1=rabbit@a", "prometheus.authentication.enabled=true", "prometheus.ssl.port=1",
			"listeners.ssl.a=5671\nssl_options.ciphers.1=x", "listeners.ssl.a=5671\nssl_options.crl_check=true", "load_definitions=$(FILE)",
			"listeners.ssl.a=5671\nssl_options.certfile=a\nmanagement.ssl.port=1\nmanagement.ssl.certfile=b", "future_plugin.auth=x"},
		kafkaFile: {"zookeeper.connect=zk:2181", "controller.quorum.bootstrap.servers=a:1,b:1", "process.roles=controller",
			"node.id=2\ncontroller.quorum.voters=1@a:9093", "super.users=User:a", "authorizer.class.name=com.example.A",
			"sasl.enabled.mechanisms=GSSAPI", "listener.name.a.plain.sasl.jaas.config=x", "listeners=PLAINTEXT://:1,SASL_SSL://:2",
			"listener.security.protocol.map=A:SASL\nlisteners=A://:1", "listeners=SSL://:1\nssl.keystore.location=a.jks",
			"log.retention.hours=48 # days", "min.insync.replicas=two", "log.cleaner.enable=false", "delete.topic.enable=false",
			"remote.log.storage.system.enable=true", "broker.rack=${env:RACK}", "future.acl.mode=x"},
		rocketFile: {"aclEnable=true", "aclEnable=yes", "brokerRole=SLAVE", "enableDLegerCommitLog=true", "brokerPermission=4",
			"tls.server.mode=enforcing", "tls.server.mode=on", "tls.server.need.client.auth=require", "tls.server.keyPassword=x",
			"fileReservedTime=48 ", "fileReservedTime=2d", "authenticationWhitelist=10", "futureAclMode=x"},
	} {
		for _, text := range texts {
			name, _, _ := strings.Cut(text[strings.LastIndex(text, "\n")+1:], "=")
			r, err := importFiles(t, Options{PasswordFile: "password"}, file, text)
			if err != nil {
				t.Fatalf("%s: %v", text, err)
			}
			expect(t, text, r, name, "unresolved."+quote(name))
			if r, err = importFiles(t, Options{PasswordFile: "password", Ignore: []string{name[:3] + "*"}}, file, text); err != nil {
				t.Fatalf("%s: %v", text, err)
			}
			expect(t, text, r, "", "!unresolved")
		}
	}
}

func TestRabbitMQLoadsIncludedAndNeighboringFiles(t *testing.T) {
	r, err := importFiles(t, Options{}, rabbitFile, "heartbeat = 1\ninclude more/a.conf\nchannel_max = 1", "more/a.conf", "heartbeat = 2",
		"conf.d/20.conf", "channel_max = 3", "conf.d/10.conf", "channel_max = 2", "advanced.config", "% comment\n[{rabbit, []}].")
	if err != nil {
		t.Fatal(err)
	}
	expect(t, "includes", r, "advanced.config", `amqp.settings."heartbeat" = "2"`, `amqp.settings."channel_max" = "3"`)
}

func TestUnusableFilesAreRefusedWithTheCause(t *testing.T) {
	for _, c := range [][3]string{
		{"x", "", "cannot detect which broker"},
		{rabbitFile, "heartbeat = 1\ndefault_pass s3cret", "rabbitmq.conf:2: syntax error"},
		{rabbitFile, "include missing.conf", "missing.conf: no such file"},
		{rabbitFile, "include rabbitmq.conf", "includes itself"},
		{kafkaFile, "a.b=s3cret\\u12", "server.properties:1: invalid property"},
		{"advanced.config", "%% comment\n[\n {rabbit, []}].", "Erlang terms"},
		{"jaas.conf", "KafkaServer {\n a.PlainLoginModule required\n password=\"s3cret\";\n};", "JAAS"},
		{"plain_acl.yml", "accounts:\n  - accessKey: a\n    secretKey: s3cret", "ACL file"},
	} {
		if _, err := importFiles(t, Options{}, c[0], c[1]); err == nil || !strings.Contains(err.Error(), c[2]) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s: got %v, want %q", c[1], err, c[2])
		}
	}
}

func TestSecretsAreNotInTheOutput(t *testing.T) {
	for file, text := range map[string]string{
		rabbitFile: "default_pass = s3cret\nssl_options.password = 53147\nplugin.uri = amqp://a:s3cret@b\nssl_options.key.RSAPrivateKey = s3cret",
		kafkaFile:  "sasl.jaas.config=M required\n user_a=\"s3cret\";\nssl.keystore.key=-----BEGIN\nMIIs3cret\nbasic.info=a:s3cret",
		rocketFile: `initAuthenticationUser={"username":"a","password":"s3cret"}` + "\nmetricsGrpcExporterHeader=k:s3cret",
	} {
		r, err := importFiles(t, Options{}, file, text)
		if err != nil {
			t.Fatal(err)
		}
		if out := string(r.TOML(file)); strings.Contains(out, "s3cret") || strings.Contains(out, "53147") {
			t.Errorf("the output has a secret:\n%s", out)
		}
		if file != kafkaFile && r.Password != "s3cret" {
			t.Errorf("%s: password %q", file, r.Password)
		}
	}
}

func TestGeneratedAdministratorIsNotOverwrittenByDefinitions(t *testing.T) {
	for _, c := range []struct{ defined, passwordFile, want string }{
		{"ops", "password", "admin"}, {"admin", "password", "trine-admin"}, {"admin", "", ""},
	} {
		dir := writeFiles(t, "d.json", `{"users": [{"name": "`+c.defined+`"}]}`)
		r, err := importFiles(t, Options{PasswordFile: c.passwordFile}, rabbitFile, "load_definitions = "+filepath.Join(dir, "d.json"))
		if err != nil {
			t.Fatal(err)
		}
		expect(t, c.defined, r, "")
		if r.Administrator != c.want {
			t.Errorf("%+v: got the administrator %q", c, r.Administrator)
		}
	}
}
