package backup

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"unicode"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Checksums detect damage, but anybody can compute them. So what a manifest says is checked
// before it becomes a path, an index or the size of an allocation.

const (
	maxServices  = 1024
	maxIndexFile = 64 << 20 // bytes of the manifest, and of the checksums
	maxWindow    = 64 << 20 // bytes that a compressed file may ask its reader to keep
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
	last := -1
	for _, p := range s.Parts {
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

// openRegular opens a file. A pipe or device in its place might never end.
func openRegular(name string) (*os.File, error) {
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", name)
	}
	return os.Open(name)
}

// readIndexFile reads the manifest or the checksums.
func readIndexFile(name string) ([]byte, error) {
	f, err := openRegular(name)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(io.LimitReader(f, maxIndexFile+1))
	if len(b) > maxIndexFile {
		err = fmt.Errorf("%s is longer than %d MiB", name, maxIndexFile>>20)
	}
	return b, errors.Join(err, f.Close())
}
