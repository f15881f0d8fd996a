package rocketmq

import (
	"cmp"

	"trine/internal/protocol/rocketmq/request"
)

// Rows is the table of all requests.
var Rows = requests

// PermissionOf returns the permission that Conn.Serve checks for a request code.
func PermissionOf(code int) request.Permission { return cmp.Or(requests[code], unsupported).Permission }

func (c *Conn) PendingPulls() int { return c.pulls.Pending() }
