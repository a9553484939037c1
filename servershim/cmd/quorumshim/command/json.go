package command

import (
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/servershim/internal/admin"
)

// row is one member in the output of status -w json. Fields may be added, but never changed.
type row struct {
	Endpoint    string        `json:"endpoint"`
	Name        string        `json:"name,omitempty"`
	Cluster     membership.ID `json:"cluster,omitempty"`
	Member      membership.ID `json:"member,omitempty"`
	Version     string        `json:"version,omitempty"`
	Leader      membership.ID `json:"leader,omitempty"`
	IsLeader    bool          `json:"is_leader"`
	Learner     bool          `json:"learner"`
	Term        uint64        `json:"term,omitempty"`
	Serving     bool          `json:"serving"`
	Quorum      bool          `json:"quorum"`
	State       admin.State   `json:"state"`
	Since       time.Time     `json:"since,omitzero"`
	Checked     time.Time     `json:"checked,omitzero"`
	RoundTrip   time.Duration `json:"round_trip_ns,omitempty"`
	Shim        string        `json:"shim"`
	Why         string        `json:"why,omitempty"`
	DiskLatency time.Duration `json:"disk_latency_ns,omitempty"`
	SlowDisk    bool          `json:"slow_disk,omitempty"`
	Warnings    []rowWarning  `json:"warnings,omitempty"`
}

type rowWarning struct {
	Cause  healthsvc.Cause `json:"cause"`
	Detail string          `json:"detail"`
	Remedy string          `json:"remedy"`
}

func newRow(m admin.Member) row {
	r := row{
		Endpoint: endpointText(m), Name: m.Name, Cluster: m.Cluster, Member: m.ID, Version: m.Version,
		Leader: m.Leader, IsLeader: m.IsLeader(), Learner: m.Learner, Term: m.Term,
		Serving: m.Serving, Quorum: m.Quorum, State: m.State, Since: m.Since, Checked: m.Checked, RoundTrip: m.RoundTrip,
		Shim: shimText(m), Why: m.Reason, DiskLatency: m.DiskLatency, SlowDisk: m.SlowDisk,
	}
	for _, w := range m.Warnings {
		r.Warnings = append(r.Warnings, rowWarning(w))
	}
	return r
}

func writeJSON(w io.Writer, members []admin.Member) error {
	rows := make([]row, len(members))
	for i, m := range members {
		rows[i] = newRow(m)
	}
	encoded, err := json.MarshalIndent(rows, "", "  ")
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(w, printableJSON(string(encoded)))
	return err
}
