package applications

import (
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

func TestMessageThatLooksLikeAQuestionIsRefused(t *testing.T) {
	send := typed.Command[[]byte, struct{}]{Service: "raw", Name: "send"}
	service := typed.Service("raw", send.By(func(tx *ringcore.Tx, body []byte) (struct{}, error) {
		tx.Send("raw", "", []byte("to"), body)
		return struct{}{}, nil
	}))
	testcluster.Simulate(t, 1, node.Config{Partitions: 8, Services: []ringcore.Service{service}}, func(t *testing.T, c *testcluster.Cluster) {
		_, err := send.Do(t.Context(), c.Node(0), "from", []byte("\x02\x00q\x00\x00\x00\x07\x00\x01k\x00payload"))
		c.WantError(err, "reserved")
	})
}
