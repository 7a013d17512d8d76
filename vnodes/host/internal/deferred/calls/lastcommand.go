package calls

import (
	"bytes"
	"encoding/base64"
	"fmt"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/calltrace"
)

// LastCommand is the outcome of the latest numbered command of the try that has claimed a task. With it the try can send
// that command again, however long the partition has had no leader. It follows the claim:
//
//	"\xfe#" | token, number and code, each in hexadecimal and before a space | reply in base64 | ";"
//
// Release 5 keeps that as part of the last error, also when the claim changes. The token tells whose it is.
type LastCommand struct {
	Number uint64 // 0 if there is none
	Code   wire.Code
	Reply  string // or the text of the error
}

const (
	lastCommandMarker = "\xfe#"
	maxKeptReply      = 64 << 10
)

func (l LastCommand) encode(token uint64) string {
	if l.Number == 0 || token == 0 {
		return ""
	}
	reply := base64.StdEncoding.EncodeToString([]byte(l.Reply))
	return fmt.Sprintf("%s%x %x %x %s;", lastCommandMarker, token, l.Number, uint64(l.Code), reply)
}

// cutLastCommand removes the LastCommand that b may begin with, and returns it if it is of the try with that token.
func cutLastCommand(b []byte, token uint64) (_ LastCommand, rest []byte) {
	text, found := bytes.CutPrefix(b, []byte(lastCommandMarker))
	if !found || calltrace.BeginsWithState(b) {
		return LastCommand{}, b
	}
	text, rest, _ = bytes.Cut(text, []byte(";"))
	var l LastCommand // declared late, since Fscanf moves it to the heap
	var owner uint64
	_, badNumbers := fmt.Fscanf(bytes.NewReader(text), "%x %x %x", &owner, &l.Number, &l.Code)
	reply, badReply := base64.StdEncoding.AppendDecode(nil, text[bytes.LastIndexByte(text, ' ')+1:])
	if badNumbers != nil || badReply != nil || owner != token {
		return LastCommand{}, rest
	}
	l.Reply = string(reply)
	return l, rest
}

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
