// Package access provides the commands `trine user`, `trine acl`, `trine vhost` and `trine policy` ([User], [ACL],
// [VHost] and [Policy]). `trine acl` calls Trine's HTTP API, and the others call RabbitMQ's management API.
package access
