package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/metadata/ring"
)

// The forms of backups after the first. A backup has the oldest format whose readers restore it correctly.
const (
	Format       = 2 // with hashes, or keys that a {tag} places
	NewestFormat = 3 // with changes

	partialFormat = 4 // with lacks, which an older reader would pass over
)

// Manifest says what a backup holds.
type Manifest struct {
	Format     int       `json:"format"`
	ID         string    `json:"id"`
	ClusterID  string    `json:"cluster_id"`
	Begun      time.Time `json:"begun"` // all that was acknowledged before is in it
	Ended      time.Time `json:"ended"`
	Version    string    `json:"version"` // of the node that was asked
	Epoch      uint64    `json:"epoch"`
	Partitions int       `json:"partitions"`
	Replicas   int       `json:"replicas"`
	Base       *Base     `json:"base,omitempty"` // what it builds on, if it is incremental
	Newest     time.Time `json:"newest"`         // of the records' stamps, which those of later writes must follow
	// Whole says that it has no part of a transaction, and each message once. Older nodes and commands cannot promise that.
	Whole bool `json:"whole,omitempty"`

	Services []Service                   `json:"services"`
	Buckets  map[string]wire.BucketProps `json:"buckets"`
	Users    json.RawMessage             `json:"users,omitempty"` // with the hashes of their tokens; only on request

	Recipients []string `json:"recipients,omitempty"` // the public keys that it is encrypted to; older commands do not say

	Lacks []lack.Lack `json:"lacks,omitempty"` // the services that it was meant to have, and that could not be read
}

// Base names the backup that an incremental one builds on.
type Base struct {
	ID  string `json:"id"`
	Dir string `json:"dir"` // seen from the incremental one
}

// Service is what a backup holds of a service.
type Service struct {
	Name     string `json:"name"`
	Replicas int    `json:"replicas"`
	Full     bool   `json:"full"`  // nothing of earlier backups counts
	Parts    []Part `json:"parts"` // by partition; without those that have not changed since the base, and if Full the empty ones
	// Changes are by partition too: what was written while the parts were read, with tombstones.
	Changes []Part `json:"changes,omitempty"`
	Paused  bool   `json:"paused,omitempty"` // its timers, messages and tasks were

	UnknownFields string `json:"unknown_fields,omitempty"` // its setting unknown-fields; older commands do not say
}

// Part is what a backup holds of a partition of a service.
type Part struct {
	Partition int   `json:"partition"`
	Records   int64 `json:"records"`
	Bytes     int64 `json:"bytes"` // of keys and values
}

// Size sums up what m itself holds, without what it builds on.
func (m *Manifest) Size() (records, bytes int64) {
	for _, s := range m.Services {
		counted := s.Parts
		if !s.Full { // its changes may be all that it has
			counted = slices.Concat(s.Parts, s.Changes)
		}
		for _, p := range counted {
			records += p.Records
			bytes += p.Bytes
		}
	}
	return records, bytes
}

// service is what m holds of a service; nil if nothing.
func (m *Manifest) service(name string) *Service {
	for i := range m.Services { // copies none: a Writer changes their parts meanwhile
		if s := &m.Services[i]; s.Name == name {
			return s
		}
	}
	return nil
}

// Names of a backup's files.
const (
	manifestName = "manifest.json"
	sumsName     = "SHA256SUMS"
	treesName    = "trees.zst"
)

func partName(service string, p int) string { return fmt.Sprintf("%s/%04d.zst", service, p) }

// files returns the files that m says are there, except for the sums.
func (m *Manifest) files() []string {
	names := []string{manifestName}
	for _, s := range m.Services {
		names = append(names, s.Name+"/"+treesName)
		for _, p := range s.Parts {
			names = append(names, partName(s.Name, p.Partition))
		}
		for _, p := range s.Changes {
			names = append(names, changesName(s.Name, p.Partition))
		}
	}
	slices.Sort(names)
	return names
}

// ErrDamaged says that a backup is not what it was when it was made.
var ErrDamaged = errors.New("the backup is damaged")

// ErrNoBackup says that a folder is no whole backup.
var ErrNoBackup = errors.New("no whole backup")

var damaged = store.Damage(ErrDamaged)

// sums are the checksums of files, in hexadecimal, by name.
type sums map[string]string

// encode is how sha256sum writes them, by name.
func (s sums) encode() []byte {
	var b bytes.Buffer
	for _, name := range slices.Sorted(maps.Keys(s)) {
		fmt.Fprintf(&b, "%s  %s\n", s[name], name)
	}
	return b.Bytes()
}

// parseSums undoes encode; nothing else is good.
func parseSums(b []byte) (sums, error) {
	s := sums{}
	for line := range strings.Lines(string(b)) {
		sum, name, ok := strings.Cut(strings.TrimSuffix(line, "\n"), "  ")
		if !ok || len(sum) != 2*sha256.Size {
			return nil, damaged("%s: a line is not as it was written", sumsName)
		}
		s[name] = sum
	}
	if !bytes.Equal(s.encode(), b) {
		return nil, damaged("%s: it is not as it was written", sumsName)
	}
	return s, nil
}

// Set is a whole backup in a folder.
type Set struct {
	Dir string // or the URL of a folder that is no directory
	Manifest
	sums   sums
	folder store.Folder
	ctx    context.Context // of all reads
	zstd   *store.Decompressor
}

// Open reads what the backup in dir says of itself, and checks that. The other files are
// Verify's business.
func Open(dir string) (*Set, error) { return open(context.Background(), store.Dir(dir)) }

func open(ctx context.Context, f store.Folder) (*Set, error) {
	dir := f.String()
	b, err := f.ReadFile(ctx, sumsName, maxIndexFile)
	if errors.Is(err, fs.ErrNotExist) {
		switch empty, err := f.Empty(ctx); {
		case err != nil:
			return nil, err
		case empty:
			return nil, fmt.Errorf("%w: there is nothing in %s: %w", ErrNoBackup, dir, fs.ErrNotExist)
		}
		return nil, fmt.Errorf("%w: %s has no %s: it is something else, or a backup that was broken off", ErrNoBackup, dir, sumsName)
	}
	if err != nil {
		return nil, damaged("%w", err)
	}
	f.Uniform = true
	s := &Set{zstd: new(store.Decompressor), Dir: dir, folder: f, ctx: ctx}
	if s.sums, err = parseSums(b); err != nil {
		return nil, err
	}
	b, err = f.ReadFile(ctx, manifestName, maxIndexFile)
	if err != nil {
		return nil, damaged("%w", err)
	}
	if sum := sha256.Sum256(b); hex.EncodeToString(sum[:]) != s.sums[manifestName] {
		return nil, damaged("%s is not what %s says", manifestName, sumsName)
	}
	if err := checkSize(b); err != nil {
		return nil, damaged("%s: %w", manifestName, err)
	}
	if err := json.Unmarshal(b, &s.Manifest); err != nil {
		return nil, damaged("%s: %w", manifestName, err)
	}
	if s.Format > partialFormat {
		return nil, fmt.Errorf("%w that this version knows: %s is of format %d, this version reads up to %d: use a newer one", ErrNoBackup, dir, s.Format, partialFormat)
	}
	if err := s.check(); err != nil {
		return nil, damaged("%s: %w", manifestName, err)
	}
	if names := s.files(); !slices.Equal(names, slices.Sorted(maps.Keys(s.sums))) {
		return nil, damaged("%s and %s do not name the same files", manifestName, sumsName)
	}
	return s, nil
}

// Chain is a backup with those that it builds on, the newest first, a full one last.
type Chain []*Set

// OpenChain opens the backup in dir and all that it builds on.
func OpenChain(dir string) (Chain, error) { return OpenFolder(context.Background(), store.Dir(dir)) }

// OpenFolder is OpenChain for any store. The chain can be read until ctx ends.
func OpenFolder(ctx context.Context, f store.Folder) (Chain, error) {
	var chain Chain
	var names []store.Folder
	for {
		names = append(names, f)
		f = f.Resolved() // a link called "latest" may change while the backup is read
		dir := f.String()
		s, err := open(ctx, f)
		if err != nil && len(chain) > 0 {
			return nil, fmt.Errorf("%s builds on the backup in %s: %w", chain[len(chain)-1].Dir, dir, err)
		}
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(chain, func(newer *Set) bool { return newer.ID == s.ID }) {
			return nil, damaged("backup %s in %s builds on itself", s.ID, dir)
		}
		if n := len(chain); n > 0 {
			err = chain[n-1].checkBase(s)
		}
		if err == nil && s.Base == nil {
			err = s.checkBase(nil)
		}
		if err != nil {
			return nil, err
		}
		chain = append(chain, s)
		if s.Base == nil {
			return chain, nil
		}
		f = s.findBase(ctx, f, names)
	}
}

// findBase returns the folder of the backup that s builds on, whose path is relative to where s was written. That is
// f, where s lies, unless it was moved and has left a symbolic link. So the names that have led to s are tried too.
func (s *Set) findBase(ctx context.Context, f store.Folder, names []store.Folder) store.Folder {
	usual := f.At(s.Base.Dir)
	for _, name := range names {
		other := name.At(s.Base.Dir)
		if other.String() != usual.String() && !s.buildsOn(ctx, usual) && s.buildsOn(ctx, other) {
			return other
		}
	}
	return usual
}

func (s *Set) buildsOn(ctx context.Context, f store.Folder) bool {
	base, err := open(ctx, f)
	return err == nil && base.ID == s.Base.ID
}

// Newest is the backup itself.
func (c Chain) Newest() *Set { return c[0] }

// Checksums detect damage, but anybody can compute them. So what a manifest says is checked
// before it becomes a path, an index or the size of an allocation.

const (
	maxServices  = 1024
	maxIndexFile = 64 << 20 // bytes of the manifest, and of the checksums
)

// serviceName is the rule by which nodes register services. Such a name is safe as a folder's.
var serviceName = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,62}$`)

// check says what is wrong with m.
func (m *Manifest) check() error {
	switch {
	case m.Format < 1:
		return fmt.Errorf("there is no format %d", m.Format)
	case !ring.ValidPartitions(m.Partitions):
		return fmt.Errorf("%d partitions: a ring has a power of two from %d to %d", m.Partitions, ring.MinPartitions, ring.MaxPartitions)
	case len(m.Services) > maxServices:
		return fmt.Errorf("%d services, at most %d are allowed", len(m.Services), maxServices)
	case strings.ContainsFunc(lack.Text(m.Lacks), unicode.IsControl):
		return errors.New("what it lacks has control characters")
	case m.Base != nil && strings.ContainsFunc(m.Base.ID+m.Base.Dir, unicode.IsControl):
		return errors.New("the id or folder of its base has control characters")
	}
	if err := errors.Join(wire.CheckText(m.ID), wire.CheckText(m.ClusterID)); err != nil {
		return fmt.Errorf("id %w", err)
	}
	for i := range m.Services {
		if err := m.checkService(&m.Services[i]); err != nil {
			return fmt.Errorf("service %.80q: %w", m.Services[i].Name, err)
		}
	}
	return nil
}

func (m *Manifest) checkService(s *Service) error {
	switch {
	case !serviceName.MatchString(s.Name):
		return errors.New("a name is 1 to 63 of a-z 0-9 _ -, a letter first")
	case m.service(s.Name) != s:
		return errors.New("it is listed twice")
	}
	return errors.Join(m.checkParts(s.Parts), m.checkParts(s.Changes))
}

func (m *Manifest) checkParts(parts []Part) error {
	last := -1
	for _, p := range parts {
		if p.Partition <= last || p.Partition >= m.Partitions {
			return fmt.Errorf("partition %d is out of order, or not in a ring of %d", p.Partition, m.Partitions)
		}
		last = p.Partition
	}
	return nil
}

// checkBase says why s cannot build on base, which is nil if s is the oldest of its chain.
func (s *Set) checkBase(base *Set) error {
	switch {
	case base == nil:
	case base.ID != s.Base.ID:
		return damaged("%s builds on backup %s, and in %s is another one, %s", s.Dir, s.Base.ID, base.Dir, base.ID)
	case base.ClusterID != s.ClusterID || base.Partitions != s.Partitions:
		return damaged("%s builds on %s, which is of another cluster or ring size", s.Dir, base.Dir)
	}
	for _, sv := range s.Services {
		if !sv.Full && (base == nil || base.service(sv.Name) == nil) {
			return damaged("%s has only the changes of service %s, and no base has the rest", s.Dir, sv.Name)
		}
	}
	return nil
}
