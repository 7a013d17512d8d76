package archive

import (
	"bytes"
	"fmt"
	"io"
	"os"
)

// spool holds a round until its end, when its head is known. Beyond maxCached it uses a temporary file.
type spool struct {
	memory bytes.Buffer
	file   *os.File
}

func (s *spool) Write(b []byte) (n int, err error) {
	if s.file == nil && s.memory.Len()+len(b) <= maxCached {
		return s.memory.Write(b)
	}
	if s.file == nil {
		if s.file, err = os.CreateTemp("", "ringcore-round-"); err == nil {
			_ = os.Remove(s.file.Name()) // so that a kill leaves nothing; on Windows, close does it
		}
	}
	if err == nil {
		n, err = s.file.Write(b)
	}
	if err != nil {
		err = fmt.Errorf("keep a large round in the temporary directory, which TMPDIR names: %w", err)
	}
	return n, err
}

// writeTo writes all that s holds, once.
func (s *spool) writeTo(w io.Writer) error {
	if _, err := s.memory.WriteTo(w); err != nil || s.file == nil {
		return err
	}
	if _, err := s.file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	_, err := io.Copy(w, s.file)
	return err
}

func (s *spool) close() {
	if s.file != nil {
		_ = s.file.Close() // its content is of no further use
		_ = os.Remove(s.file.Name())
	}
}
