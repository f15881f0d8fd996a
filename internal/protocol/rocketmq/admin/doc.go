// Package admin handles the requests that RocketMQ's administration tools, such as mqadmin, send to brokers. They
// cover topics, consumer groups, messages, consumer progress, connected clients, and the broker's configuration and
// statistics. Start with [Requests]. Package httpapi makes its changes through the same methods, in operations.go.
package admin
