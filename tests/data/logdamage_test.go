package data

import (
	"bytes"
	"encoding/binary"
	"os"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// The commit log has a newer version of the damaged record, so loading the consensus log does not read it. The
// next flush does.
func TestHiddenDamageOfTheConsensusLog(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	testcluster.Simulate(t, 3, node.Config{Partitions: 8}, func(t *testing.T, c *cluster) {
		c.Put("a", "1")
		n := c.Leader("a")
		header := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint32(nil, wire.ServiceID("kv")), uint16(n.Locate("default", []byte("a"))))
		c.Restart(n) // flushes
		c.Put("a", "2")
		time.Sleep(5 * time.Second)
		c.Kill(n)
		harm(t, c.Dir(n), "_consensus/log.bolt", func(path string) error {
			content, err := os.ReadFile(path)
			if err != nil || !bytes.Contains(content, header) {
				t.Fatalf("the partition has no record in %s: %v", path, err)
			}
			content[bytes.Index(content, header)+len(header)+8] ^= 1 // the header precedes the partition's entries
			return os.WriteFile(path, content, 0o600)
		})
		c.Restart(n)
		c.Put("a", "3")
		c.AwaitHealthy()
		c.WantGet("a", "3")
		c.Stop(n) // fails if the flush does
	})
}

func TestConsensusLogIsDamagedWhileItsNodeRuns(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	for finder, end := range map[string]func(*cluster, *node.Node){
		"flush": func(c *cluster, n *node.Node) { c.Fill(32, "1"); c.Stop(n) },
		"scrub": func(c *cluster, n *node.Node) { time.Sleep(time.Minute); c.Kill(n) },
	} {
		t.Run(finder, func(t *testing.T) {
			t.Parallel()
			testcluster.Simulate(t, 3, node.Config{Partitions: 8}, func(t *testing.T, c *cluster) {
				c.Fill(32, "1")
				time.Sleep(2 * time.Minute) // all is flushed
				n := c.Node(0)
				harm(t, c.Dir(n), "_consensus/log.bolt", garble)
				end(c, n)
				c.Kill(c.Node(0)) // n could not vote now if it had lost its log
				c.Restart(n)
				c.WantFilled(32, "1")
			})
		})
	}
}
