// Package remoting implements the server side of a connection in RocketMQ's remoting protocol, for both brokers and
// NameServers. A [Conn] reads frames, writes responses, sends requests to the client, and handles requests that wait
// for a timeout. It passes each request to a [Server], which can keep an [Ask] to respond later.
package remoting
