package pcre

// byteSet has one bit for each byte value.
type byteSet [4]uint64

// byteRanges returns the set of the ranges whose first and last bytes are given in pairs.
func byteRanges(bounds ...byte) (s byteSet) {
	for i := 0; i < len(bounds); i += 2 {
		for b := int(bounds[i]); b <= int(bounds[i+1]); b++ {
			s[b/64] |= 1 << (b % 64)
		}
	}
	return s
}

func (s *byteSet) has(b byte) bool { return s[b/64]&(1<<(b%64)) != 0 }

func (s byteSet) union(other byteSet) byteSet {
	for i := range s {
		s[i] |= other[i]
	}
	return s
}

func (s byteSet) complement() byteSet { return byteSet{^s[0], ^s[1], ^s[2], ^s[3]} }

// bothCases adds the other case of each letter, which is always in the same word of the set.
func (s byteSet) bothCases() byteSet {
	const distance = 'a' - 'A'
	for i := range s {
		upper := (s[i] | s[i]>>distance) & upperBytes[i]
		s[i] |= upper | upper<<distance
	}
	return s
}

// Erlang classifies bytes as Latin-1 characters, even if they are part of a UTF-8 sequence.
var (
	digitBytes  = byteRanges('0', '9')
	upperBytes  = byteRanges('A', 'Z', 0xc0, 0xd6, 0xd8, 0xde)
	lowerBytes  = byteRanges('a', 'z', 0xaa, 0xaa, 0xb5, 0xb5, 0xba, 0xba, 0xdf, 0xf6, 0xf8, 0xff)
	letterBytes = upperBytes.union(lowerBytes)
	wordBytes   = letterBytes.union(byteRanges('0', '9', '_', '_'))
	spaceBytes  = byteRanges('\t', '\r', ' ', ' ')
)

var escapeClasses = map[string]byteSet{
	`\d`: digitBytes, `\D`: digitBytes.complement(),
	`\s`: spaceBytes, `\S`: spaceBytes.complement(),
	`\w`: wordBytes, `\W`: wordBytes.complement(),
}

var posixClasses = map[string]byteSet{
	"[:alnum:]": letterBytes.union(digitBytes), "[:alpha:]": letterBytes, "[:digit:]": digitBytes, "[:lower:]": lowerBytes,
	"[:space:]": spaceBytes, "[:upper:]": upperBytes, "[:word:]": wordBytes, "[:xdigit:]": byteRanges('0', '9', 'A', 'F', 'a', 'f'),
}
