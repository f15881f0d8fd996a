// Package wire provides the low-level encoding for the Kafka messages that do not use franz-go's kmsg. These are
// mainly Produce and Fetch, whose records must not be copied or parsed twice. Start with [Reader] and [Writer].
// [Shape.Check] validates the structure of a flexible-version request before kmsg decodes it.
package wire
