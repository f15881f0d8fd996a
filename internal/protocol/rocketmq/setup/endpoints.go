package setup

func init() {
	Protocol.GroupsEndpoint, Protocol.BrokersEndpoint = "trine/v1/rocketmq/groups", "trine/v1/rocketmq/brokers"
}
