package wire

import "strconv"

// requestNames are RocketMQ's names of the requests that are refused most.
var requestNames = map[int]string{
	SendMessage:          "SEND_MESSAGE",
	PullMessage:          "PULL_MESSAGE",
	QueryMessage:         "QUERY_MESSAGE",
	QueryConsumerOffset:  "QUERY_CONSUMER_OFFSET",
	UpdateConsumerOffset: "UPDATE_CONSUMER_OFFSET",
	SearchOffset:         "SEARCH_OFFSET_BY_TIMESTAMP",
	MaxOffset:            "GET_MAX_OFFSET",
	MinOffset:            "GET_MIN_OFFSET",
	ViewMessage:          "VIEW_MESSAGE_BY_ID",
	HeartBeat:            "HEART_BEAT",
	UnregisterClient:     "UNREGISTER_CLIENT",
	SendMessageBack:      "CONSUMER_SEND_MSG_BACK",
	EndTransaction:       "END_TRANSACTION",
	ConsumerList:         "GET_CONSUMER_LIST_BY_GROUP",
	LockQueues:           "LOCK_BATCH_MQ",
	UnlockQueues:         "UNLOCK_BATCH_MQ",
	CheckClientConfig:    "CHECK_CLIENT_CONFIG",
	SendMessageV2:        "SEND_MESSAGE_V2",
	SendBatch:            "SEND_BATCH_MESSAGE",
	SendReply:            "SEND_REPLY_MESSAGE",
	SendReplyV2:          "SEND_REPLY_MESSAGE_V2",
	LitePullMessage:      "LITE_PULL_MESSAGE",
	QueryAssignment:      "QUERY_ASSIGNMENT",
	SetRequestMode:       "SET_MESSAGE_REQUEST_MODE",
	PopMessage:           "POP_MESSAGE",
	PeekMessage:          "PEEK_MESSAGE",
	AckMessage:           "ACK_MESSAGE",
	BatchAckMessage:      "BATCH_ACK_MESSAGE",
	ChangeInvisible:      "CHANGE_MESSAGE_INVISIBLETIME",
	Notification:         "NOTIFICATION",
	RecallMessage:        "RECALL_MESSAGE",
	RegisterBroker:       "REGISTER_BROKER",
	TopicRoute:           "GET_ROUTEINFO_BY_TOPIC",
	CreateTopic:          "UPDATE_AND_CREATE_TOPIC",
	UpdateBrokerConfig:   "UPDATE_BROKER_CONFIG",
	GetBrokerConfig:      "GET_BROKER_CONFIG",
	UpdateGroup:          "UPDATE_AND_CREATE_SUBSCRIPTIONGROUP",
	DeleteGroup:          "DELETE_SUBSCRIPTIONGROUP",
	DeleteTopic:          "DELETE_TOPIC_IN_BROKER",
	ResetOffsets:         "INVOKE_BROKER_TO_RESET_OFFSET",
	CreateUser:           "AUTH_CREATE_USER",
	UpdateUser:           "AUTH_UPDATE_USER",
	DeleteUser:           "AUTH_DELETE_USER",
	GetUser:              "AUTH_GET_USER",
	ListUsers:            "AUTH_LIST_USER",
	CreateACL:            "AUTH_CREATE_ACL",
	UpdateACL:            "AUTH_UPDATE_ACL",
	DeleteACL:            "AUTH_DELETE_ACL",
	GetACL:               "AUTH_GET_ACL",
	ListACLs:             "AUTH_LIST_ACL",
}

// RequestName gives RocketMQ's name of a request, or its number.
func RequestName(code int) string {
	if n := requestNames[code]; n != "" {
		return n
	}
	return "request " + strconv.Itoa(code)
}

// Refuses reports whether an answer's code refuses what was asked: the client may not do it, or it can
// never succeed as sent.
func Refuses(code int) bool {
	switch code {
	case MessageIllegal, NoPermission, NotSupported, VersionNotSupported, SubscriptionParse, InvalidParameter:
		return true
	}
	return false
}
