package calls

import (
	"fmt"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// LastCommand is the outcome of the latest numbered command of the try that has claimed a task. With it the try can send
// that command again, however long the partition has had no leader.
type LastCommand struct {
	Number uint64 // 0 if there is none
	Code   wire.Code
	Reply  string // or the text of the error
}

const maxKeptReply = 64 << 10

// KeepLastCommand stores l in the record of the claimed task under key, unless the command has cancelled or purged the task.
func (store Store) KeepLastCommand(key []byte, l LastCommand) error {
	before, there := store.Tx.Get(key)
	if !there {
		return store.Tx.Err()
	}
	c, err := Parse(key, before)
	if err != nil {
		return err
	}
	if len(l.Reply) > maxKeptReply {
		l.Code = wire.Maybe
		l.Reply = fmt.Sprintf("the reply to the task's command was lost, and only one of up to %d bytes is kept for a retry", maxKeptReply)
	}
	c.Last = l
	return store.rewrite(key, before, &c)
}
