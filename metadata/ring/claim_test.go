package ring_test

import (
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
)

// zoneBounds is the most even spread of k places over zones of the given sizes,
// found by dealing them out one by one to the zone that has least.
func zoneBounds(sizes map[string]int, k int) (least, most map[string]int) {
	dealt := make(map[string]int)
	for range k {
		best, found := "", false
		for z, size := range sizes {
			if dealt[z] < size && (!found || dealt[z] < dealt[best]) {
				best, found = z, true
			}
		}
		dealt[best]++
	}
	top := 0
	for _, n := range dealt {
		top = max(top, n)
	}
	least, most = make(map[string]int), make(map[string]int)
	for z, size := range sizes {
		least[z], most[z] = min(size, top-1), min(size, top)
	}
	return least, most
}

// fairShares are the places that each member should have, by bisection on the
// places per weight, first over all and then within each zone.
func fairShares(members []ring.Claimant, q, k int) map[ring.NodeID]float64 {
	sizes := make(map[string]int)
	for _, m := range members {
		sizes[m.Zone]++
	}
	least, most := zoneBounds(sizes, k)
	zoneSum := func(zone string, level float64) float64 {
		sum := 0.0
		for _, m := range members {
			if m.Zone == zone {
				sum += min(float64(q), level*float64(m.Weight))
			}
		}
		return sum
	}
	bounded := func(zone string, level float64) float64 {
		return min(max(zoneSum(zone, level), float64(q*least[zone])), float64(q*most[zone]))
	}
	level := bisect(float64(q*k), func(level float64) float64 {
		sum := 0.0
		for zone := range sizes {
			sum += bounded(zone, level)
		}
		return sum
	})
	shares := make(map[ring.NodeID]float64)
	for zone := range sizes {
		own := bisect(bounded(zone, level), func(l float64) float64 { return zoneSum(zone, l) })
		for _, m := range members {
			if m.Zone == zone {
				shares[m.Node] = min(float64(q), own*float64(m.Weight))
			}
		}
	}
	return shares
}

// bisect finds where f, which grows, reaches want.
func bisect(want float64, f func(float64) float64) float64 {
	lo, hi := 0.0, 1e6
	for range 200 {
		if mid := (lo + hi) / 2; f(mid) < want {
			lo = mid
		} else {
			hi = mid
		}
	}
	return hi
}

type fataler interface {
	Helper()
	Fatalf(format string, args ...any)
}

// checkClaim checks the guarantees of a target other than few moves.
func checkClaim(t fataler, members []ring.Claimant, q, n int, target [][]ring.NodeID) {
	t.Helper()
	k := min(n, len(members))
	zone := make(map[ring.NodeID]string)
	sizes := make(map[string]int)
	for _, m := range members {
		zone[m.Node] = m.Zone
		sizes[m.Zone]++
	}
	if len(target) != q {
		t.Fatalf("%d lists for %d partitions", len(target), q)
	}
	least, most := zoneBounds(sizes, k)
	for p, list := range target {
		nodes, zones := make(map[ring.NodeID]bool), make(map[string]int)
		for _, node := range list {
			if _, ok := zone[node]; !ok {
				t.Fatalf("partition %d: %s is no member", p, node)
			}
			nodes[node] = true
			zones[zone[node]]++
		}
		if len(nodes) != k || len(list) != k {
			t.Fatalf("partition %d: %v are not %d distinct nodes", p, list, k)
		}
		for z := range sizes {
			if zones[z] < least[z] || zones[z] > most[z] {
				t.Fatalf("partition %d: %v has %d of zone %q, want %d to %d", p, list, zones[z], z, least[z], most[z])
			}
		}
	}
	shares := ring.SharesOf(target)
	for node, want := range fairShares(members, q, k) {
		got := shares[node]
		if math.Abs(float64(got.Slots)-want) >= 1.0001 || math.Abs(float64(got.Owned)-want/float64(k)) >= 1.0001 {
			t.Fatalf("%s holds %d places and owns %d; its share is %.2f and %.2f", node, got.Slots, got.Owned, want, want/float64(k))
		}
	}
}

// moved counts the places of target, of the first n of each list, whose node was not among
// the first had of that list in current, and the least that there could be, given what each node got.
func moved(current, target [][]ring.NodeID, had, n int) (moves, deficits int) {
	gain := make(map[ring.NodeID]int)
	for p, list := range target {
		before := []ring.NodeID(nil)
		if p < len(current) {
			before = current[p][:min(had, len(current[p]))]
		}
		list = list[:min(n, len(list))]
		for _, node := range list {
			gain[node]++
			if !slices.Contains(before, node) {
				moves++
			}
		}
		for _, node := range before {
			gain[node]--
		}
	}
	for _, g := range gain {
		deficits += max(0, g)
	}
	return moves, deficits
}

// genMembers draws count members in up to zones zones, with weights up to weight.
func genMembers(t *rapid.T, count, zones, weight int) []ring.Claimant {
	members := make([]ring.Claimant, count)
	for i := range members {
		members[i] = ring.Claimant{
			Node:   ring.NodeID(fmt.Sprintf("n%02d", i)),
			Weight: rapid.IntRange(1, weight).Draw(t, "weight"),
			Zone:   fmt.Sprintf("z%d", rapid.IntRange(1, zones).Draw(t, "zone")),
		}
	}
	return members
}

func genQ(t *rapid.T) int { return 8 << rapid.IntRange(0, 5).Draw(t, "log q") }

func TestClaimHoldsItsGuaranteesFromAnything(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		q, n := genQ(t), rapid.IntRange(1, 5).Draw(t, "n")
		members := genMembers(t, rapid.IntRange(1, 20).Draw(t, "members"),
			rapid.IntRange(1, 6).Draw(t, "zones"), rapid.SampledFrom([]int{1, 4, 50}).Draw(t, "weights"))
		list := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) ring.NodeID {
			return ring.NodeID(fmt.Sprintf("n%02d", rapid.IntRange(0, 24).Draw(t, "node")))
		}), 0, 6)
		current := rapid.SliceOfN(list, 0, q+1).Draw(t, "current")

		target := ring.Claim(members, q, n, current)
		checkClaim(t, members, q, n, target)
		shuffled := rapid.Permutation(members).Draw(t, "shuffled")
		if again := ring.Claim(shuffled, q, n, current); !reflect.DeepEqual(again, target) {
			t.Fatalf("the order of members changes the target")
		}
		if still := ring.Claim(members, q, n, target); !reflect.DeepEqual(still, target) {
			t.Fatalf("a target is not its own target")
		}
	})
}

func TestClaimMovesLittleAsMembersComeAndGo(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		q, n := genQ(t), rapid.IntRange(1, 5).Draw(t, "n")
		zones := rapid.SampledFrom([]int{1, 1, 2, 3, 5}).Draw(t, "zones")
		weights := rapid.SampledFrom([]int{1, 1, 3}).Draw(t, "weights")
		all := genMembers(t, 20, zones, weights)
		in := map[int]bool{0: true}
		current := ring.Claim(all[:1], q, n, nil)
		for _, i := range rapid.SliceOfN(rapid.IntRange(0, 19), 1, 30).Draw(t, "joins and leaves") {
			in[i] = !in[i]
			var members []ring.Claimant
			for _, j := range slices.Sorted(maps.Keys(in)) {
				if in[j] {
					members = append(members, all[j])
				}
			}
			if len(members) == 0 {
				in[i] = true
				continue
			}
			target := ring.Claim(members, q, n, current)
			checkClaim(t, members, q, n, target)

			places := q * min(n, len(members))
			moves, deficits := moved(current, target, ring.MaxReplicas, n)
			// Zones, heavy nodes and few partitions may force exchanges that no deficit asks for.
			if zones == 1 && weights == 1 && q >= 64 && moves > deficits+places/50 {
				t.Fatalf("%d members, q=%d n=%d: %d moves for deficits of %d", len(members), q, n, moves, deficits)
			}
			if q <= 16 {
				if least, ok := leastMoves(members, n, current, target); !ok || moves != least {
					t.Fatalf("%d members, q=%d n=%d: %d moves where %d would do", len(members), q, n, moves, least)
				}
			}
			owners, lacking := moved(current, target, 1, 1)
			if zones == 1 && weights == 1 && owners-lacking > max(q/8, 6) {
				t.Fatalf("%d members, q=%d n=%d: %d new owners for deficits of %d", len(members), q, n, owners, lacking)
			}
			current = target
		}
	})
}

// join is the target as nodes a, b, c … join one by one.
func join(t *testing.T, q, n, members int) [][]ring.NodeID {
	t.Helper()
	var current [][]ring.NodeID
	for m := 1; m <= members; m++ {
		current = ring.Claim(equals(m), q, n, current)
		checkClaim(t, equals(m), q, n, current)
	}
	return current
}

func equals(m int) []ring.Claimant {
	members := make([]ring.Claimant, m)
	for i := range members {
		members[i] = ring.Claimant{Node: ring.NodeID(fmt.Sprintf("node%03d", i)), Weight: 1}
	}
	return members
}

func TestClaimGivesTheTutorialsShares(t *testing.T) {
	for _, n := range []int{1, 3} {
		three := join(t, 64, n, 3)
		two := ring.Claim(equals(2), 64, n, three)
		var owned []int
		for _, s := range ring.SharesOf(three) {
			owned = append(owned, s.Owned)
		}
		slices.Sort(owned)
		if !slices.Equal(owned, []int{21, 21, 22}) {
			t.Errorf("n=%d: three members own %v", n, owned)
		}
		for node, s := range ring.SharesOf(two) {
			if s.Owned != 32 {
				t.Errorf("n=%d: after a leave %s owns %d", n, node, s.Owned)
			}
		}
		if moves, deficits := moved(three, two, 1, 1); moves != deficits {
			t.Errorf("n=%d: a leave changed %d owners for deficits of %d", n, moves, deficits)
		}
	}
}

func TestClaimOfALargeRing(t *testing.T) {
	testenv.Long(t)
	for _, n := range []int{1, 3, 5} {
		members := equals(100)
		for i := range members {
			members[i].Zone = fmt.Sprint("z", i%4)
			members[i].Weight = 1 + i%3
		}
		start := time.Now()
		fresh := ring.Claim(members, 1024, n, nil)
		elapsed := time.Since(start)
		checkClaim(t, members, 1024, n, fresh)

		less := ring.Claim(members[1:], 1024, n, fresh)
		checkClaim(t, members[1:], 1024, n, less)
		moves, deficits := moved(fresh, less, n, n)
		if moves > deficits+1024*n/50 {
			t.Errorf("n=%d: a leave took %d moves for deficits of %d", n, moves, deficits)
		}
		t.Logf("n=%d: %v, a leave takes %d moves for %d", n, elapsed, moves, deficits)
	}
}

// A node's neighbours share its replicas and its fallbacks: when it fails, no
// single other node carries all of its load.
func TestClaimScattersTheLoadOfEachNode(t *testing.T) {
	const q, n, m = 256, 3, 8
	target := join(t, q, n, m)
	together := make(map[[2]ring.NodeID]int)
	for _, list := range target {
		for _, a := range list {
			for _, b := range list {
				if a != b {
					together[[2]ring.NodeID{a, b}]++
				}
			}
		}
	}
	even := float64(q*n*(n-1)) / (m * (m - 1))
	for _, a := range equals(m) {
		for _, b := range equals(m) {
			if got := together[[2]ring.NodeID{a.Node, b.Node}]; a != b && (got == 0 || float64(got) > 2*even) {
				t.Errorf("%s and %s share %d partitions; even would be %.0f", a.Node, b.Node, got, even)
			}
		}
	}
}

func TestClaimOfNobodyIsEmpty(t *testing.T) {
	target := ring.Claim(nil, 8, 3, [][]ring.NodeID{{"gone"}})
	if len(target) != 8 || slices.ContainsFunc(target, func(l []ring.NodeID) bool { return len(l) > 0 }) {
		t.Errorf("got %v, want eight empty lists", target)
	}
}

func BenchmarkClaim(b *testing.B) {
	b.Run("zones and weights/n=5", func(b *testing.B) {
		members := equals(100)
		for i := range members {
			members[i].Zone = fmt.Sprint("z", i%4)
			members[i].Weight = 1 + i%3
		}
		for b.Loop() {
			ring.Claim(members, 1024, 5, nil)
		}
	})
	for _, n := range []int{1, 3, 7} {
		members := equals(100)
		fresh := ring.Claim(members, 1024, n, nil)
		b.Run(fmt.Sprintf("fresh/n=%d", n), func(b *testing.B) {
			for b.Loop() {
				ring.Claim(members, 1024, n, nil)
			}
		})
		b.Run(fmt.Sprintf("leave/n=%d", n), func(b *testing.B) {
			for b.Loop() {
				ring.Claim(members[1:], 1024, n, fresh)
			}
		})
	}
	b.Run("joins to 100/n=3", func(b *testing.B) {
		for b.Loop() {
			var current [][]ring.NodeID
			for m := 1; m <= 100; m++ {
				current = ring.Claim(equals(m), 1024, 3, current)
			}
		}
	})
}
