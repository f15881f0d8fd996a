package proxy

import (
	"context"
	"errors"

	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/wire"
)

func status(code v2.Code, text string) *v2.Status { return &v2.Status{Code: code, Message: text} }

func ok() *v2.Status { return status(v2.Code_OK, "OK") }

// codes are what becomes of the remoting protocol's codes. All others are internal errors, which clients
// try again.
var codes = map[int]v2.Code{
	wire.Success:              v2.Code_OK,
	wire.SystemBusy:           v2.Code_TOO_MANY_REQUESTS,
	wire.PollingFull:          v2.Code_TOO_MANY_REQUESTS,
	wire.NotSupported:         v2.Code_NOT_IMPLEMENTED,
	wire.FlushDiskTimeout:     v2.Code_MASTER_PERSISTENCE_TIMEOUT,
	wire.FlushSlaveTimeout:    v2.Code_SLAVE_PERSISTENCE_TIMEOUT,
	wire.SlaveNotAvailable:    v2.Code_HA_NOT_AVAILABLE,
	wire.MessageIllegal:       v2.Code_BAD_REQUEST,
	wire.InvalidParameter:     v2.Code_BAD_REQUEST,
	wire.NoPermission:         v2.Code_FORBIDDEN,
	wire.TopicNotExist:        v2.Code_TOPIC_NOT_FOUND,
	wire.PullNotFound:         v2.Code_MESSAGE_NOT_FOUND,
	wire.PollingTimeout:       v2.Code_MESSAGE_NOT_FOUND,
	wire.SubscriptionParse:    v2.Code_ILLEGAL_FILTER_EXPRESSION,
	wire.SubscriptionNotExist: v2.Code_CONSUMER_GROUP_NOT_FOUND,
	wire.GroupNotExist:        v2.Code_CONSUMER_GROUP_NOT_FOUND,
	wire.NoMessage:            v2.Code_INVALID_RECEIPT_HANDLE,
	wire.LiteIndexFull:        v2.Code_LITE_TOPIC_QUOTA_EXCEEDED,
	wire.LiteQuotaExceeded:    v2.Code_LITE_SUBSCRIPTION_QUOTA_EXCEEDED,
	wire.IllegalOperation:     v2.Code_BAD_REQUEST,
}

// outcome returns the status of an answered request.
func outcome(r *request) *v2.Status {
	if r.answer.Code == wire.Success {
		return ok()
	}
	code, known := codes[r.answer.Code]
	if !known {
		code = v2.Code_INTERNAL_SERVER_ERROR
	}
	return status(code, string(r.answer.Remark))
}

// failed returns the status of a request that has no answer.
func failed(err error) *v2.Status {
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return status(v2.Code_PROXY_TIMEOUT, "timed out waiting for the broker")
	}
	return status(v2.Code_INTERNAL_SERVER_ERROR, err.Error())
}
