package declare

import (
	"regexp"
	"strings"
)

type translation struct {
	term *regexp.Regexp
	text string
}

// plainReasons translate the Erlang terms that end RabbitMQ's errors about invalid arguments.
var plainReasons = []translation{
	{regexp.MustCompile(`(?s): \{invalid_stream_offset_arg,\{\w+,(?:<<)?(.*?)(?:>>)?\}\}$`),
		": invalid offset $1 (use first, last, next, a number, a timestamp, or an age such as 7D with the unit Y, M, D, h, m or s)"},
	{regexp.MustCompile(`: \{value_negative,(-\d+)\}$`), ": $1 is negative"},
	{regexp.MustCompile(`: \{value_zero,0\}$`), ": the value must be positive"},
	{regexp.MustCompile(`: \{(?:value_too_large|max_value_exceeded),(\d+)\}$`), ": $1 is too large"},
	{regexp.MustCompile(`: \{unacceptable_type,(\w+)\}$`), ": a value of type $1 is not allowed"},
	{regexp.MustCompile(`: invalid_\w+$`), ": unsupported value"},
	{regexp.MustCompile(`: routing_key_but_no_dlx_defined$`), ": it requires x-dead-letter-exchange"},
}

// typeNames translate the texts that name AMQP's types, such as longstr.
var typeNames = []translation{
	{regexp.MustCompile(`Invalid x-match field type \w+ \(value (.*)\); expected longstr`), "invalid x-match $1: the value must be a string"},
	{regexp.MustCompile(`: "expected integer, got \w+"$`), ": the value must be a whole number"},
	{regexp.MustCompile(`: \{unacceptable_type,longstr\}$`), ": the value must be true or false"}, // other rules accept strings
	{regexp.MustCompile(`: \{unacceptable_type,\w+\}$`), ": the value has the wrong type"},
	{regexp.MustCompile(`: "(unsupported .*)"$`), ": $1"},
}

var valueType = regexp.MustCompile(` of type '\w+'`)

// WithoutErlangTerms returns the text of an error from this package for AMQP 1.0 clients. It keeps the texts that RabbitMQ
// sends them, and replaces only the Erlang terms that AMQP 0-9-1 clients expect.
func WithoutErlangTerms(text string) string {
	if !strings.HasPrefix(text, "invalid arg") {
		return text
	}
	return translate(text, plainReasons)
}

// PlainText is like WithoutErlangTerms, but is for operators, so it also omits the names of AMQP's types.
func PlainText(text string) string {
	if strings.HasPrefix(text, "inequivalent arg") {
		return valueType.ReplaceAllString(text, "")
	}
	return WithoutErlangTerms(translate(text, typeNames))
}

func translate(text string, translations []translation) string {
	for _, t := range translations {
		text = t.term.ReplaceAllString(text, t.text)
	}
	return text
}
