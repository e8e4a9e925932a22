package holdfast

import (
	"bufio"
	"encoding/json"
	"errors"
	"strings"
	"sync/atomic"
)

const batchMax = 16 // With more changed names, a listing is cheaper.

// changes is what an event stream has reported since the last round of reads.
type changes struct {
	names      map[string]bool
	everything bool
}

// stream collects the changes that one event stream reports.
type stream struct {
	covers   func(name string) bool
	pending  chan changes // Holds one value, which record extends until the watch takes it.
	received atomic.Int64 // Time of the last line.
}

// receive reads events until the stream fails, and returns the cause.
func (s *stream) receive(r *response) error {
	if r.events == nil {
		return r.err()
	}
	defer r.events.Close()
	lines := bufio.NewScanner(r.events)
	lines.Buffer(nil, 16<<20)
	kind, started := "", false
	for lines.Scan() {
		s.received.Store(int64(now()))
		if field, value, _ := strings.Cut(lines.Text(), ":"); field == "event" {
			kind = strings.TrimSpace(value)
			started = started || kind == "state" // No event is missed after the first "state" event.
		} else if field == "data" && started {
			s.record(kind, value)
		}
	}
	if err := lines.Err(); err != nil {
		return err
	}
	return errors.New("the gateway closed the event stream")
}

func (s *stream) record(kind, data string) {
	var event lockFields
	switch kind {
	case "renewed", "queued", "refused", "delay_over", "cluster":
		return
	case "granted", "converted", "ended", "noted", "written", "removed":
		_ = json.Unmarshal([]byte(data), &event) // Without a name, everything is read again.
	}
	// A name with "%" may be the escaped form of invalid UTF-8, which only a listing finds.
	named := event.LockID != "" && !strings.Contains(event.LockID, "%")
	if named && !s.covers(event.LockID) {
		return
	}
	var c changes
	select {
	case c = <-s.pending:
	default:
		c.names = map[string]bool{}
	}
	if named && len(c.names) < batchMax {
		c.names[event.LockID] = true
	} else {
		c.everything = true
	}
	s.pending <- c
}
