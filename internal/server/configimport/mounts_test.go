package configimport

import "testing"

func TestMountedFilesAreConvertedOrUnresolved(t *testing.T) {
	const conf, extra, plugins = rabbitDir + "rabbitmq.conf", rabbitDir + "conf.d/20.conf", rabbitDir + "enabled_plugins"
	const erlang, acl = "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", "/home/rocketmq/rocketmq-5.3.3/conf/plain_acl.yml"
	const ops, guest = `{"users": [{"name": "ops"}]}`, `{"users": [{"name": "guest"}]}`
	type list = []string
	for name, c := range map[string]struct {
		files, variables, ignore, lines list
		unresolved                      string
		anonymous, guestClosed          bool
	}{
		"precedence": {files: list{conf, "heartbeat = 1\ndefault_vhost = a", extra, "heartbeat = 2"}, variables: list{"RABBITMQ_DEFAULT_VHOST=b"},
			lines: list{`amqp.settings."heartbeat" = "2"`, `amqp.settings."default_vhost" = "b"`, "!amqp.listen", "!amqp.loopback"}},
		"only conf.d": {files: list{extra, "\ufeffheartbeat\u00a0= 2\r\n"}, lines: list{`amqp.settings."heartbeat" = "2"`}},
		"other paths": {files: list{"/a.conf", "heartbeat = 1", "/b/c.conf", "channel_max = 9"},
			variables: list{"RABBITMQ_CONFIG_FILE=/a", "RABBITMQ_CONFIG_FILES=/b"},
			lines:     list{`amqp.settings."heartbeat" = "1"`, `amqp.settings."channel_max" = "9"`}},
		"plugins": {files: list{plugins, "[rabbitmq_web_stomp]."}, anonymous: true,
			lines: list{`amqp.stomp-listen = "0.0.0.0:61613"`, `amqp.web-stomp-listen = "0.0.0.0:15674"`, "!amqp.mqtt"}},
		"mounted directory": {files: list{conf, "", "/proc/self/mountinfo", "9 8 0:1 /x /etc/rabbitmq ro - ext4 /dev/a rw\n"},
			lines: list{`amqp.loopback-users = ["guest"]`}},
		"HTTPS only": {files: list{conf, "management.ssl.port = 15671"}, lines: list{`http.listen = "localhost:15672"`}},

		"definitions": {files: list{conf, "load_definitions = /d\ndefault_user = guest", "/d", ops}, guestClosed: true,
			lines: list{`amqp.definitions = "/d"`, "!amqp.default-pass-file"}},
		"definitions with guest": {files: list{conf, "load_definitions = /d\nloopback_users = none", "/d", guest},
			lines: list{"amqp.loopback-users = []"}},
		"definitions without users": {files: list{conf, "management.load_definitions = /d", "/d", `{"queues": []}`}},
		"unused definitions": {files: list{rabbitDir + "definitions.json", ops}, anonymous: true,
			lines: list{"#   the file is not imported", "!amqp.definitions"}},
		"Erlang option": {files: list{"/d", ops}, variables: list{erlang + `=+S 2 -rabbitmq_management load_definitions "/d"`},
			guestClosed: true, lines: list{`amqp.definitions = "/d"`}},
		"other Erlang options": {variables: list{erlang + `=-rabbit load_definitions "/d" -rabbit auth_backends [x]`},
			unresolved: erlang, guestClosed: true},
		"several options of one application": {variables: list{erlang + `=-rabbit load_definitions "/d" auth_backends [x]`},
			unresolved: erlang, guestClosed: true},

		"variable": {files: list{conf, "default_pass = $(RABBITMQ_PASS)"}, variables: list{"RABBITMQ_PASS=x"},
			lines: list{`amqp.settings."default_pass" = "x"`}},
		"missing variable": {files: list{conf, "default_pass = $(P)"}, unresolved: "default_pass", guestClosed: true, lines: list{"!amqp."}},
		"encrypted value":  {files: list{conf, "default_pass = encrypted:x"}, unresolved: "default_pass", guestClosed: true},
		"unresolved":       {files: list{extra, "default_users.a.password = x"}, unresolved: "default_users.a.password"},
		"syntax error":     {files: list{conf, "heartbeat"}, unresolved: conf, guestClosed: true},
		"directory":        {files: list{conf + "/x", ""}, unresolved: conf, guestClosed: true},
		"ignored file":     {files: list{conf, "heartbeat = 1"}, ignore: list{conf}, unresolved: conf, guestClosed: true, lines: list{"!amqp."}},
		"no Erlang terms":  {files: list{conf, "", rabbitDir + "advanced.config", "[]."}},
		"Erlang terms": {files: list{conf, "", rabbitDir + "advanced.config", "[{rabbit, []}]."},
			unresolved: rabbitDir + "advanced.config", guestClosed: true},
		"RocketMQ": {files: list{acl, ""}, unresolved: acl, guestClosed: true},
	} {
		r := ReadContainer(Container{Environment: c.variables, Root: writeFiles(t, c.files...), Ignore: c.ignore})
		expect(t, name, r, c.unresolved, c.lines...)
		if r.LoginRequired == c.anonymous || r.GuestClosed != c.guestClosed {
			t.Errorf("%s: login required %v, guest closed %v", name, r.LoginRequired, r.GuestClosed)
		}
	}
}
