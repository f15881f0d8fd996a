//go:build full && linux

package helm

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"trine/tests/support/nodes"
)

const (
	features     = "testdata/features.yaml"
	alternatives = "testdata/alternatives.yaml"
)

// render runs helm template, with additional values from input.
func render(input string, args ...string) (string, error) {
	return tool(input, "helm", append([]string{"template", "trine", chart, "--kube-version", "1.34.0", "--values", "-"}, args...)...)
}

func parseYAML(t *testing.T, text []byte) (tree map[string]any) {
	t.Helper()
	check(t, yaml.Unmarshal(text, &tree))
	return tree
}

// renderTree renders the chart with values.
func renderTree(values map[string]any, args ...string) (string, error) {
	text, err := yaml.Marshal(values)
	if err != nil {
		return "", err
	}
	return render(string(text), args...)
}

// In YAML, a key without a value is null. Users write that when they comment out the entries of a map or list.
func TestNullEqualsAnEmptyValue(t *testing.T) {
	empty := regexp.MustCompile(`(?m): (""|\[\]|\{\})$`)
	nulls := parseYAML(t, empty.ReplaceAll(readFile(t, chart+"/values.yaml"), []byte(":")))
	enable := []string{"--set", "externalAccess.enabled=true,externalAccess.allowPlaintext=true,externalAccess.domain=a.invalid",
		"--set", "ingress.enabled=true,ingress.hostname=a.invalid,ingress.allowPlaintext=true",
		"--set", "metrics.enabled=true,metrics.podMonitor.enabled=true"}
	want, err := renderTree(map[string]any{}, enable...)
	check(t, err)
	if got, err := renderTree(nulls, enable...); err != nil || got != want {
		t.Errorf("got %v and\n%s\nwant\n%s", err, got, want)
	}
}

func TestInvalidValuesAreRefused(t *testing.T) {
	for values, message := range map[string]string{
		"replicas: 5":                                        "'replicas' not allowed",
		"tls: {enable: true}":                                "'enable' not allowed",
		"metrics: {podMonitor: {x: 1}}":                      "'x' not allowed",
		"replicaCount: 0":                                    "/replicaCount",
		"persistence: {size: 20GB}":                          "/persistence/size",
		"auth: {username: guest}":                            "cannot be guest",
		"replicaCount: 2":                                    "use 1, or at least 3",
		"pdb: {maxUnavailable: 2}":                           "less than half",
		"resources: {limits: {memory: 2GB}}":                 "resources.limits.memory=2GB is not",
		"ingress: {enabled: true, hostname: a.invalid}":      "set ingress.tlsSecret",
		"tls: {enabled: true}":                               "exactly one of",
		"tls: {existingSecret: a}":                           "require tls.enabled",
		"zones: {enabled: true}":                             "before 1.35",
		"externalAccess: {enabled: true, domain: a.invalid}": "would accept plaintext",
		"metrics: {podMonitor: {enabled: true}}":             "require metrics.enabled",
		"service: {type: LoadBalancer}":                      "would publish plaintext",
		"service: {type: NodePort}":                          "would publish plaintext",
		"enabled: false":                                     "only in a dependency",
		"resources: {requests: {memory: 4Gi}}":               "requests.memory=4Gi exceeds resources.limits.memory=2Gi",
		"resources: {requests: {memory: 2147483649}}":        "exceeds resources.limits.memory",
		"resources: {limits: {cpu: 0.4}}":                    "requests.cpu=500m exceeds",
		"config: {kafka: {min-in-sync: 1, settings: {min.insync.replicas: 2}}}": "the same setting",
		"tieredStorage: {url: 's3://history'}":                                  "requires exactly one of",
		"tieredStorage: {url: 's3://a:b@history', existingSecret: a}":           "without credentials",
		"tieredStorage: {existingSecret: a}":                                    "require tieredStorage.url",
		"config: {tier: {url: 's3://history'}}":                                 "use tieredStorage",
		"config: {amqp: {mqtt-listen: ':1883'}}":                                "use extraProtocols",
		"externalAccess: {protocols: [amqp, mqtt]}":                             "lists mqtt: add it to extraProtocols",
		"extraProtocols: [mqtts]":                                               "/extraProtocols",
		"proxyProtocol: {trustedNetworks: [0.0.0.0/0]}":                         "claim any address",
		"authBackends: {ldap: {bindPasswordSecret: a}}":                         "requires auth_ldap.dn_lookup_bind.user_dn",
		"config: {amqp.settings.auth_ldap.other_bind.password: a}":              "use authBackends.ldap",
		"config: {amqp.settings.auth_http.user_path: 'https://a:b@a.invalid'}":  "cannot contain credentials",
		"scaleDown: {removedNodes: [3]}":                                        "lists node 3",
		"config: {kafka: {listen: ':1'}}":                                       "config.kafka.listen cannot be set",
		"config: {rocketmq.settings: {tls.server.mode: disabled}}":              "use tls",
		"config: {kafka.replicas: 2, kafka: {replicas: 3}}":                     "set twice",
		"podLabels: {app.kubernetes.io/name: a}":                                "selects pods",
		"extraEnvVars: [{name: TRINE_ROCKETMQ_SETTINGS}]":                       "would replace settings",

		"config: {initial-replicas: 1}":                                                                        "use config.replicas",
		"haproxy: {enabled: true, replicaCount: 1}":                                                            "/haproxy/replicaCount",
		"haproxy: {enabled: true, service: {type: LoadBalancer, allowPlaintext: true}}":                        "requires haproxy.hostname",
		"haproxy: {enabled: true, hostname: a.invalid, service: {type: LoadBalancer}}":                         "haproxy.service.type would publish plaintext",
		"{haproxy: {enabled: true}, proxyProtocol: {trustedNetworks: [192.0.2.1]}}":                            "no fixed addresses",
		"{haproxy: {enabled: true}, externalAccess: {enabled: true, domain: a.invalid, allowPlaintext: true}}": "combined with externalAccess",
		"{haproxy: {enabled: true, hostname: a.invalid, service: {type: LoadBalancer, allowPlaintext: true}}, " +
			"config: {anonymous-from: [10.0.0.0/8]}}": "combined with config.anonymous-from",
	} {
		if _, err := render(values); err == nil || !strings.Contains(err.Error(), message) {
			t.Errorf("%s: got %v, want an error with %q", values, err, message)
		}
	}
}

// renderObject returns the last object of a template.
func renderObject(t *testing.T, template string, args ...string) map[string]any {
	t.Helper()
	out, err := render("", append(args, "--show-only", "templates/"+template)...)
	check(t, err)
	return parseYAML(t, []byte(out[strings.LastIndex(out, "---\n"):]))
}

func TestConfigBecomesTrinesSettings(t *testing.T) {
	for _, c := range []struct {
		args []string
		want []string
	}{
		{[]string{"--values", features}, []string{"log.retention.bytes.*10000000000", "partitions = 6", "Zürich", `tls.server.mode.*enforcing`,
			`mqtt-listen-tls = .:8883.`, `proxy-protocol-from = ..192.0.2.0/28`,
			`audit.stream = true`, `metrics-anonymous = true`,
			`web-stomp-listen-tls = .:15673.`, `tier.url = .s3://history/prod.`, `tier.endpoint = .https://s3.invalid:9000.`}},
		{[]string{"--values", alternatives}, []string{`rack = .a.`, `advertise = .mq-3.mq.invalid.`, "tier.instance-credentials = true",
			`web-mqtt-listen = .:15675.`, `stomp-listen = .:61613.`}},
		{[]string{"--set", "config.kafka.settings.default.replication.factor=2,config.kafka.settings.num.partitions=7",
			"--set", "config.kafka.settings.connections.max.reauth.ms=3600000,resources.requests.memory=2048Mi",
			"--set-string", "config.kafka.settings.min.insync.replicas=2,config.kafka.settings.auto.create.topics.enable=false"},
			[]string{"replicas = 2", "partitions = 7", "login-max-ms = 3600000", "min-in-sync = 2", "auto-create = false"}},
		{[]string{"--values", balanced}, []string{`rocketmq.mode = .strict.`, `rocketmq.promote = true`, `rocketmq.flush = .sync.`}},
		{[]string{"--set", "config.kafka.replicas=2"}, []string{"replicas = 2", `anonymous-from = \[.none.\]`}},
		{[]string{"--set", "config.replicas=1"}, []string{`kafka.replicas = 3`, `min-in-sync = 2`}},
		{nil, []string{`leader.imbalance.check.interval.seconds\W+35\b`}},
		{[]string{"--set", "minReadySeconds=0"}, []string{`leader.imbalance.check.interval.seconds\W+10\b`}},
		{[]string{"--set", "config.kafka.settings.leader.imbalance.check.interval.seconds=5"},
			[]string{`leader.imbalance.check.interval.seconds\W+5\b`}},
	} {
		files := renderObject(t, "configmap.yaml", c.args...)["data"].(map[string]any)
		file := filepath.Join(t.TempDir(), "trine.toml")
		check(t, os.WriteFile(file, []byte(files["node-3.toml"].(string)), 0o600))
		out, err := nodes.Trine("config", "show", "--config", file)
		check(t, err)
		for _, want := range c.want {
			if !regexp.MustCompile(want).MatchString(out) {
				t.Errorf("%q: %s not found in\n%s", c.args, want, out)
			}
		}
	}
}

func TestOnlyListedProtocolsHavePorts(t *testing.T) {
	const tls = ",tls.enabled=true,tls.existingSecret=a"
	const external = ",externalAccess.enabled=true,externalAccess.domain=a.invalid,externalAccess.protocols={web-stomp}"
	ports := regexp.MustCompile(`\b(1883|8883|1567[3-6]|6161[34])\b`)
	for values, want := range map[string]string{
		"replicaCount=3": "map[]",
		// Each port is in the three nodes' files, the pod, the Service and the network policy.
		"extraProtocols={mqtt}": "map[1883:6]",
		// External access adds a rule to the policy, and a Service with a port and a target port.
		"extraProtocols={mqtt,web-stomp}" + tls + external: "map[15673:9 8883:6]",
	} {
		out, err := render("", "--set", values)
		check(t, err)
		count := map[string]int{}
		for _, port := range ports.FindAllString(out, -1) {
			count[port]++
		}
		if got := fmt.Sprint(count); got != want {
			t.Errorf("%s: got %s, want %s", values, got, want)
		}
	}
}

func TestChartWorksAsADependency(t *testing.T) {
	parent := t.TempDir()
	check(t, os.CopyFS(filepath.Join(parent, "charts", "trine"), os.DirFS(chart)))
	check(t, os.WriteFile(filepath.Join(parent, "Chart.yaml"), []byte(`{apiVersion: v2, name: shop, version: 1.0.0, dependencies: [
  {name: trine, version: ">=0.0.0-0", alias: message_Broker, condition: message_Broker.enabled}]}`), 0o600))
	for _, enabled := range []bool{true, false} {
		out, err := tool("", "helm", "template", "shop", parent, "--kube-version", "1.34.0", "--set", fmt.Sprint("message_Broker.enabled=", enabled))
		check(t, err)
		if strings.Contains(out, "serviceName: shop-message-broker-nodes") != enabled {
			t.Errorf("with enabled=%v, got\n%s", enabled, out)
		}
	}
}

func TestNetworkPolicyAllowsThePortsOfPodsBehindServices(t *testing.T) {
	egress := fmt.Sprint(renderObject(t, "networkpolicy.yaml")["spec"].(map[string]any)["egress"])
	for _, want := range []string{"port:5353 protocol:UDP", "port:5353 protocol:TCP", "openshift-dns", "port:8443"} {
		if !strings.Contains(egress, want) {
			t.Errorf("%s not found in %s", want, egress)
		}
	}
}

func TestPodsGetTheBucketsKeysAndMayConnectToIt(t *testing.T) {
	pod := fmt.Sprint(renderObject(t, "statefulset.yaml", "--values", features))
	for _, want := range []string{"name:AWS_REGION value:eu-1", "name:AWS_ACCESS_KEY_ID valueFrom:map[secretKeyRef:map[key:AWS_ACCESS_KEY_ID name:bucket]",
		"name:AWS_SECRET_ACCESS_KEY valueFrom:map[secretKeyRef:map[key:AWS_SECRET_ACCESS_KEY name:bucket]"} {
		if !strings.Contains(pod, want) {
			t.Errorf("%s not found in %s", want, pod)
		}
	}
	for endpoint, port := range map[string]string{"": "443", "http://s3.invalid": "80", "https://s3.invalid:9000/": "9000"} {
		policy := renderObject(t, "networkpolicy.yaml", "--values", features, "--set", "tieredStorage.endpoint="+endpoint)
		if egress := fmt.Sprint(policy["spec"].(map[string]any)["egress"]); !strings.Contains(egress, "port:"+port+" ") || strings.Contains(egress, "169.254") {
			t.Errorf("endpoint %q: want port %s and no link-local address in %s", endpoint, port, egress)
		}
	}
}

func TestPodsWithARoleMayReachThePodIdentityAgent(t *testing.T) {
	policy := fmt.Sprint(renderObject(t, "networkpolicy.yaml", "--values", features,
		"--set", "tieredStorage.instanceCredentials=true,tieredStorage.existingSecret="))
	for _, want := range []string{"cidr:169.254.170.23/32", "cidr:fd00:ec2::23/128"} {
		if !strings.Contains(policy, want) {
			t.Errorf("%s not found in %s", want, policy)
		}
	}
}

func TestPodsGetTheSecretsOfAuthBackendsAndMayConnectToThem(t *testing.T) {
	for template, wanted := range map[string][]string{
		"statefulset.yaml": {"key:password path:auth_ldap.dn_lookup_bind.password_file]] name:directory]",
			"key:ca.crt path:auth_ldap.ssl_options.cacertfile]] name:directory-ca]",
			"key:tls.key path:auth_http.ssl_options.keyfile]] name:service-client]"},
		"configmap.yaml":     {`"auth_ldap.dn_lookup_bind.password_file" = "/etc/trine/secrets/auth_ldap.dn_lookup_bind.password_file"`},
		"networkpolicy.yaml": {"port:636 ", "port:8444 "},
	} {
		object := fmt.Sprint(renderObject(t, template, "--values", features))
		for _, want := range wanted {
			if !strings.Contains(object, want) {
				t.Errorf("%s not found in %s", want, object)
			}
		}
	}
}

func TestAlertRulesAreValidAndLimitedToTheRelease(t *testing.T) {
	spec := renderObject(t, "monitoring.yaml", "--values", features, "--namespace", "shop")["spec"].(map[string]any)
	rules, err := yaml.Marshal(spec)
	check(t, err)
	file := filepath.Join(t.TempDir(), "rules.yml")
	check(t, os.WriteFile(file, rules, 0o600))
	if out, err := exec.Command(nodes.Installed("prometheus", "usr", "bin", "promtool"), "check", "rules", file).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	metrics := regexp.MustCompile(`\btrine_\w+|\bup\b(?:\{| ==)`).FindAll(readFile(t, chart+"/files/alerts.yml"), -1)
	if n := strings.Count(string(rules), `{job="trine-broker",namespace="shop"`); n != len(metrics) {
		t.Errorf("%d of %d metrics are limited to the release:\n%s", n, len(metrics), rules)
	}
}

func testObjectsAreValid(t *testing.T, c *controlPlane) {
	for namespace, values := range map[string]struct {
		args []string
		pods int
	}{
		"defaults":     {nil, 3},
		"features":     {[]string{"--values", features}, 5},
		"alternatives": {[]string{"--values", alternatives}, 3},
		"haproxy":      {[]string{"--values", balanced}, 3},
	} {
		r := c.newRelease(t, namespace)
		r.run("helm", append([]string{"lint", "--strict", chart}, values.args...)...)
		r.run("helm", append([]string{"install", "trine", chart}, values.args...)...)
		r.awaitPods(values.pods) // the API server admits only pods that meet the restricted policy
		objects := r.run("helm", "get", "manifest", "trine") + r.run("helm", "get", "hooks", "trine")
		_, err := tool(objects, "kubectl", "apply", "--server-side", "--force-conflicts", "--dry-run=server", "--validate=strict",
			"--namespace", namespace, "-f", "-")
		check(t, err)
		r.upgrade("--set", "image.tag=next,commonLabels.stage=next")
	}
}

func testSecretsAreKept(t *testing.T, c *controlPlane) {
	r := c.newRelease(t, "secrets")
	secrets := func() map[string]string {
		admin, err := r.secret("trine-admin")
		check(t, err)
		cluster, err := r.secret("trine-cluster")
		check(t, err)
		return map[string]string{"password": string(admin["password"]), "secret": string(cluster["secret"])}
	}
	r.upgrade()
	r.runJobs()
	first := secrets()
	r.upgrade("--set", "config.log-level=debug")
	r.refuse("other credentials", "--set", "auth.password=another")
	r.refuse("other credentials", "--set", "auth.username=another")

	// Argo CD and similar tools render without access to the cluster.
	rendered := r.run("helm", "template", "trine", chart, "--show-only", "templates/secrets.yaml")
	_, err := tool(rendered, "kubectl", "apply", "-f", "-")
	check(t, err)
	if out := r.runJobs(); strings.Count(out, "already exists") != 2 {
		t.Errorf("the Jobs printed %q, want that both Secrets exist", out)
	}
	r.run("helm", "uninstall", "trine")
	r.upgrade()
	if now := secrets(); !maps.Equal(now, first) || len(first["password"]) < 26 || first["password"] == first["secret"] {
		t.Errorf("the secrets were %q, and are now %q", first, now)
	}
}

func testUnsafeChangesAreRefused(t *testing.T, c *controlPlane) {
	r := c.newRelease(t, "changes")
	r.upgrade("--set", "replicaCount=5")
	r.awaitPods(5)
	r.refuse("trine node remove 4", "--set", "replicaCount=3,scaleDown.removedNodes={5}")
	r.refuse("persistence cannot change", "--set", "persistence.size=50Gi")

	// These are the manual's steps for enlarging volumes.
	uids := func() string { return r.run("kubectl", "get", "pods", "--output", "jsonpath={..metadata.uid}") }
	before := uids()
	r.run("kubectl", "delete", "statefulset", "trine", "--cascade=orphan")
	r.upgrade("--set", "persistence.size=50Gi")
	if after := uids(); after != before {
		t.Errorf("the pods were %s, and are now %s", before, after)
	}

	// The manual's recovery procedure scales the StatefulSet without Helm.
	r.run("kubectl", "scale", "statefulset", "trine", "--replicas=0")
	r.run("kubectl", "scale", "statefulset", "trine", "--replicas=5")
	r.upgrade("--set", "replicaCount=6", "--force-conflicts")

	r.run("helm", "uninstall", "trine")
	r.refuse("trine node remove 4") // the claims remain
}
