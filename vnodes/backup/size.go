package backup

import "fmt"

// Three bytes of JSON can become a hundred in memory, so a manifest's lists are counted before they are decoded.
const (
	maxDepth   = 16
	maxMembers = 1 << 14 // of any list or object; the longest has the names of users
	maxValues  = 1 << 22 // in all; a real manifest with that many would not fit into maxIndexFile
)

// checkSize refuses JSON that has more in it than any manifest. It leaves the syntax to the decoder.
func checkSize(text []byte) error {
	var commas []int // of each open list or object
	values := 0
	quoted := false
	for i := 0; i < len(text); i++ {
		c := text[i]
		innermost := len(commas) - 1
		switch {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			commas = append(commas, 0)
			values++
			if len(commas) > maxDepth {
				return fmt.Errorf("it has over %d objects and lists within each other", maxDepth)
			}
		case innermost < 0:
		case c == '}' || c == ']':
			commas = commas[:innermost]
		case c == ',':
			commas[innermost]++
			values++
			if commas[innermost] >= maxMembers {
				return fmt.Errorf("a list of services, partitions, buckets or users has over %d entries", maxMembers)
			}
		}
		if values > maxValues {
			return fmt.Errorf("it has over %d values", maxValues)
		}
	}
	return nil
}
