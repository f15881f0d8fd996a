// Package filter implements RocketMQ's subscription filters for pull and pop consumers. [New] compiles a [Filter]
// from a list of tags, or from an SQL92 expression over message properties:
//
//	a > 5 AND b BETWEEN 1 AND 9 OR c IN ('x', 'y') AND d IS NOT NULL AND e STARTSWITH 'z'
//
// Properties are text, and are parsed as numbers when they are compared with one. The edge cases match RocketMQ: a
// value that cannot be parsed makes the whole expression reject the message, text after a complete expression is
// ignored, and NOT binds more tightly than =.
package filter
