package host

import (
	"fmt"
	"strings"
)

// resume restores what the previous run left behind, then installs the ring unless it is older
// than the pinned epoch.
func (m *Manager) resume() error {
	notes, err := m.journal.Sessions()
	if err != nil {
		return fmt.Errorf("read the vnodes' journal: %w", err)
	}
	for _, n := range notes {
		switch p := n.Session.Partition; n.State {
		case noteProposed:
			// Of several, all but the newest are decided and only wait for their files to be deleted.
			if other, ok := m.slots.proposal(p); !ok || other.Gen < n.Session.Gen {
				m.slots.setProposal(n.Session)
			}
		case noteReady:
			s := newStaged(n.Session)
			s.note = &n
			m.staging.put(s)
		}
	}
	if err := m.resumeFiles(); err != nil {
		return err
	}
	var repairs []*rebuild
	if m.disk != nil {
		if repairs, err = m.rebuilder.resume(); err != nil {
			return err
		}
		m.rebuilder.reportAtStart()
	}
	m.installer.install()
	for _, x := range repairs {
		m.rebuilder.start(x)
	}
	return nil
}

// resumeFiles reopens hints, deletes the staging files of sessions that were not ready, and
// journals slot files that were created just before a crash.
func (m *Manager) resumeFiles() error {
	names, err := m.storage.List()
	if err != nil {
		return fmt.Errorf("list files: %w", err)
	}
	for _, name := range names {
		if err := m.resumeFile(name); err != nil {
			return fmt.Errorf("file %s of an earlier run: %w", name, err)
		}
	}
	return nil
}

func (m *Manager) resumeFile(name string) error {
	if stem, ok := strings.CutSuffix(name, stagingSuffix); ok {
		if _, session, _ := strings.Cut(stem, "."); m.staging.ready(session) != nil {
			return nil
		}
		return m.storage.Remove(name)
	}
	switch svc, id, ok := m.vnodeOfFile(name); {
	case !ok: // its service is not registered in this run
	case id.fallback != "":
		return m.fallbacks.reopen(svc, id.partition, id.fallback)
	case !m.journal.HasFile(name):
		return m.journal.MarkFile(name)
	}
	return nil
}
