// Package filter implements the filters of an AMQP 1.0 link that reads a stream: the start offset, filter values,
// property filters and SQL filters, in RabbitMQ's dialect. Package amqp10 calls [Parse] when a link is attached, and
// [Expression.MatchSections] for each message.
//
// Property filters (properties.go) and SQL filters (lexer.go, parser.go) compile to the same tree, which eval.go
// evaluates. Matching takes time linear in the size of the message.
package filter
