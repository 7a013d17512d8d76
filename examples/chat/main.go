// Chat has rooms with a history and a list of who is there. Each room is a key with two maps.
package main

import (
	"fmt"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/typed"
)

const (
	kept     = 100             // lines of a room
	pageSize = 20              // lines of a reply
	presence = 5 * time.Minute // after somebody's last line
)

type (
	line struct {
		N    uint64 `json:"n"` // set by the room: from 1, without gaps
		From string `json:"from"`
		Text string `json:"text"`
	}
	page struct {
		Before uint64 `json:"before"` // 0 for the newest lines
	}
)

var (
	say     = typed.Command[line, line]{Service: "chat", Name: "say"}
	history = typed.Query[page, []line]{Service: "chat", Name: "history"} // the newest first
	who     = typed.Query[struct{}, []string]{Service: "chat", Name: "who"}

	lines   = typed.Map[line]{Name: "lines"}       // by lineKey
	present = typed.Map[struct{}]{Name: "present"} // by name
)

var services = []ringcore.Service{{Name: "chat", New: func(ringcore.Partition) ringcore.Vnode {
	return typed.Methods{say.By(onSay), history.By(onHistory), who.By(onWho)}
}}}

func main() { cli.Main(ringcore.Config{Services: services, WithoutKV: true}) }

// lineKey has a fixed width, so that keys sort as their numbers do.
func lineKey(n uint64) string { return fmt.Sprintf("%020d", n) }

func onSay(tx *ringcore.Tx, l line) (line, error) {
	if l.From == "" {
		return l, ringcore.Errorf(ringcore.CodeBadRequest, "a line needs a sender in from")
	}
	l.N = 1
	for _, last := range lines.Descend(tx, "", "") {
		l.N = last.N + 1
		break
	}
	if l.N > kept {
		if err := lines.Delete(tx, lineKey(l.N-kept)); err != nil {
			return l, err
		}
	}
	if err := lines.Put(tx, lineKey(l.N), l); err != nil {
		return l, err
	}
	return l, present.PutUntil(tx, l.From, struct{}{}, tx.Now().Add(presence))
}

func onHistory(tx *ringcore.Tx, p page) ([]line, error) {
	found := []line{}
	end := ""
	if p.Before > 0 {
		end = lineKey(p.Before)
	}
	for _, l := range lines.Descend(tx, "", end) {
		found = append(found, l)
		if len(found) == pageSize {
			break
		}
	}
	return found, tx.Err()
}

func onWho(tx *ringcore.Tx, _ struct{}) ([]string, error) {
	names := []string{}
	for name := range present.Ascend(tx, "", "") {
		names = append(names, name)
	}
	return names, tx.Err()
}
