package rocketclient

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
)

// Response codes that callers handle.
const (
	SystemBusy           = 2
	PullNotFound         = 19
	PullRetryImmediately = 20
	PullOffsetMoved      = 21
)

// Response codes that a Producer handles.
const (
	systemError         = 1
	flushDiskTimeout    = 10
	slaveNotAvailable   = 11
	flushSlaveTimeout   = 12
	serviceNotAvailable = 14
	noPermission        = 16
	topicNotExist       = 17
)

// Response is a server's response to a request.
type Response struct {
	Code   int
	Body   []byte
	header []byte
}

// Int returns a field of the response, or -1 if the field is missing or not a non-negative integer.
func (r Response) Int(field string) int64 { return headerInt(r.header, field) }

// Field returns a field of the response as text, or an empty string if it is missing. It is much slower than Int.
func (r Response) Field(name string) string {
	var h struct{ ExtFields Fields }
	if err := json.Unmarshal(r.header, &h); err != nil {
		return ""
	}
	return h.ExtFields[name]
}

// headerInt finds a number without decoding the header, which would slow down the benchmarks. RocketMQ writes numbers
// with and without quotes.
func headerInt(header []byte, field string) int64 {
	_, v, _ := bytes.Cut(header, []byte(`"`+field+`":`))
	v = bytes.TrimPrefix(v, []byte(`"`))
	n := 0
	for n < len(v) && v[n] >= '0' && v[n] <= '9' {
		n++
	}
	if n == 0 {
		return -1
	}
	i, _ := strconv.ParseInt(string(v[:n]), 10, 64)
	return i
}

// responseError is a response with a code other than 0. It decodes the header only when printed, because a broker
// under load returns SystemBusy often.
type responseError struct {
	request int
	addr    string
	header  []byte
}

func (e *responseError) Error() string {
	var h struct {
		Code   int
		Remark string
	}
	if err := json.Unmarshal(e.header, &h); err != nil {
		return fmt.Sprintf("request %d to %s: invalid response header %q", e.request, e.addr, e.header)
	}
	return fmt.Sprintf("request %d to %s: code %d: %s", e.request, e.addr, h.Code, h.Remark)
}
