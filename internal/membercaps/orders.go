package membercaps

import (
	"maps"
	"slices"
)

// Order is a decision about a subject that holds for the whole cluster, such as the pause of a service. It carries the
// epoch of the metadata in which it was given. Its zero value says that none was given.
type Order[O any] interface {
	// Later returns the order that is in force, given both. Ties must be broken alike whichever is the receiver, so
	// that all nodes agree.
	Later(other O) O
	// Text returns the order as the text of an entry.
	Text(subject string) string
}

// Orders has the latest order for each subject.
//
// A member can write only its own entries, and loses them when it leaves or is downgraded. For an order to outlast its
// author, each member therefore reads the orders of all members, and repeats the latest ones among its own entries. An
// order is never deleted to take it back, since another member would bring it back: it is overridden by a later one.
type Orders[O Order[O]] map[string]O

// Read adds the orders among one member's entries of a kind. parse is the inverse of Order.Text, and returns false for
// any other text.
func (all Orders[O]) Read(caps []string, kind Kind, parse func(text string) (subject string, order O, ok bool)) {
	for text := range kind.Read(caps) {
		if subject, order, ok := parse(text); ok {
			all[subject] = all[subject].Later(order)
		}
	}
}

// Texts returns the orders for a member to repeat, sorted by subject.
func (all Orders[O]) Texts() (texts []string) {
	for _, subject := range slices.Sorted(maps.Keys(all)) {
		texts = append(texts, all[subject].Text(subject))
	}
	return texts
}
