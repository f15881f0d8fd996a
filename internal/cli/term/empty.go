package term

import "github.com/spf13/pflag"

const emptyAnnotation = "trine_may_be_empty"

// AllowEmpty exempts flags from the rule that no value may be empty. Use it only if the empty value has a meaning of its
// own, as for a routing key. If it merely equals an omitted flag, an unset shell variable changes what a command does.
func AllowEmpty(flags *pflag.FlagSet, names ...string) {
	for _, name := range names {
		if err := flags.SetAnnotation(name, emptyAnnotation, []string{"true"}); err != nil {
			panic(err)
		}
	}
}

// AllowsEmpty reports whether AllowEmpty was called for a flag.
func AllowsEmpty(f *pflag.Flag) bool { return f.Annotations[emptyAnnotation] != nil }
