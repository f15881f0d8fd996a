package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// elsewhere are the commands of RabbitMQ, Kafka and RocketMQ, each with what does that here.
var elsewhere = map[string]string{
	// rabbitmqctl, rabbitmq-diagnostics, rabbitmq-queues
	"list_queues": "queue list", "purge_queue": "queue purge NAME", "delete_queue": "queue delete NAME",
	"list_consumers": "queue describe NAME", "list_exchanges": "exchange list", "list_bindings": "exchange bindings",
	"list_connections": "client list", "list_channels": "client list", "close_connection": "client close ADDRESS",
	"list_users": "user list", "add_user": "user create NAME", "delete_user": "user delete NAME",
	"change_password": "user set-password NAME", "authenticate_user": "user authenticate NAME",
	"set_user_tags": "user set-tags NAME TAG", "set_permissions": "user grant NAME", "clear_permissions": "user revoke NAME",
	"list_permissions": "user permissions", "list_user_permissions": "user permissions NAME",
	"list_vhosts": "vhost list", "add_vhost": "vhost create NAME", "delete_vhost": "vhost delete NAME",
	"list_policies": "policy list", "set_policy": "policy set", "clear_policy": "policy delete NAME",
	"cluster_status": "status", "node_health_check": "check", "ping": "check --ready", "check_running": "check --ready",
	"environment": "config show", "forget_cluster_node": "node remove N", "check_port_connectivity": "doctor",
	"check_if_node_is_quorum_critical": "status --at-risk", "quorum_status": "queue describe NAME", "log_tail": "events --follow",
	// Kafka's scripts
	"kafka-topics": "topic list", "kafka-consumer-groups": "group list", "kafka-configs": "topic alter NAME --setting",
	"kafka-console-producer": "produce NAME", "kafka-console-consumer": "consume NAME",
	"kafka-reassign-partitions": "stream move", "kafka-leader-election": "stream elect", "kafka-metadata-quorum": "status",
	"kafka-server-start": "serve", "kafka-delete-records": "topic purge NAME", "kafka-get-offsets": "topic describe NAME",
	"kafka-transactions": "transaction list", "kafka-share-groups": "group list",
	"kafka-cluster": "node list", "kafka-broker-api-versions": "node list", "kafka-log-dirs": "node list",
	"kcat": "consume NAME", "kafkacat": "consume NAME",
	"kafka-acls": "acl list",
	// mqadmin
	"createacl": "acl allow USER", "updateacl": "acl allow USER", "deleteacl": "acl delete USER", "getacl": "acl list USER",
	"listacl": "acl list", "createuser": "user create NAME",
	"printmsg":  "consume NAME",
	"topiclist": "topic list", "topicstatus": "topic describe NAME", "topicroute": "topic describe NAME",
	"updatetopic": "topic create NAME --protocol rocketmq", "deletetopic": "topic delete NAME --protocol rocketmq",
	"updatetopicperm": "topic alter NAME --permission", "updatesubgroup": "group create NAME --protocol rocketmq",
	"getconsumerconfig": "group describe NAME --all-settings",
	"clusterlist":       "node list",
	"brokerstatus":      "status", "consumerprogress": "group list", "consumerconnection": "group describe NAME",
	"consumerstatus": "group describe NAME", "producerconnection": "client list", "resetoffsetbytime": "group reset NAME --to",
	"deletesubgroup": "group delete NAME", "sendmessage": "produce NAME", "consumemessage": "consume NAME",
	"statsall": "topic list --sort in", "mqnamesrv": "serve --roles nameserver", "mqbroker": "serve",
}

// knownElsewhere says what does here what somebody knows by another name.
func knownElsewhere(root *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if cmd, _, err := root.Find(args); err == nil && cmd != root {
		return nil
	}
	name := strings.TrimSuffix(args[0], ".sh")
	switch name {
	case "rabbitmqctl", "rabbitmq-diagnostics", "rabbitmq-queues", "mqadmin":
		if len(args) > 1 {
			name = args[1]
		}
	}
	if here := elsewhere[strings.ToLower(name)]; here != "" {
		return fmt.Errorf("unknown command %q; the Trine equivalent is: %s %s", name, root.Name(), here)
	}
	return nil
}
