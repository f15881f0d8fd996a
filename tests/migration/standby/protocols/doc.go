// Package protocols tests what the clients of each protocol find after a standby cluster has taken over.
package protocols
