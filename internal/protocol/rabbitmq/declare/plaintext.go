package declare

import (
	"regexp"
	"strings"
)

// plainReasons translate the Erlang terms that end RabbitMQ's errors about invalid arguments.
var plainReasons = []struct {
	term *regexp.Regexp
	text string
}{
	{regexp.MustCompile(`(?s): \{invalid_stream_offset_arg,\{\w+,(?:<<)?(.*?)(?:>>)?\}\}$`),
		": invalid offset $1 (use first, last, next, a number, a timestamp, or an age such as 7D with the unit Y, M, D, h, m or s)"},
	{regexp.MustCompile(`: \{value_negative,(-\d+)\}$`), ": $1 is negative"},
	{regexp.MustCompile(`: \{value_zero,0\}$`), ": the value must be positive"},
	{regexp.MustCompile(`: \{(?:value_too_large|max_value_exceeded),(\d+)\}$`), ": $1 is too large"},
	{regexp.MustCompile(`: "expected integer, got \w+"$`), ": the value must be a whole number"},
	{regexp.MustCompile(`: \{unacceptable_type,longstr\}$`), ": the value must be true or false"}, // other rules accept strings
	{regexp.MustCompile(`: \{unacceptable_type,\w+\}$`), ": the value has the wrong type"},
	{regexp.MustCompile(`: "(unsupported .*)"$`), ": $1"},
	{regexp.MustCompile(`: invalid_\w+$`), ": unsupported value"},
	{regexp.MustCompile(`: routing_key_but_no_dlx_defined$`), ": it requires x-dead-letter-exchange"},
}

// These match the names of AMQP's types, such as longstr, in other errors.
var (
	valueType = regexp.MustCompile(` of type '\w+'`)
	matchType = regexp.MustCompile(`Invalid x-match field type \w+ \(value (.*)\); expected longstr`)
)

// PlainText returns the text of an error from this package without Erlang terms, which only AMQP 0-9-1 clients expect.
func PlainText(text string) string {
	text = matchType.ReplaceAllString(text, "invalid x-match $1: the value must be a string")
	if strings.HasPrefix(text, "inequivalent arg") {
		return valueType.ReplaceAllString(text, "")
	}
	if !strings.HasPrefix(text, "invalid arg") {
		return text
	}
	for _, r := range plainReasons {
		text = r.term.ReplaceAllString(text, r.text)
	}
	return text
}
