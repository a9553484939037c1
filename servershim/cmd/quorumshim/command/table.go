package command

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/servershim/internal/admin"
)

const (
	unknownCell = "-"
	latencyUnit = 10 * time.Microsecond
)

func writeTable(w io.Writer, members []admin.Member) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "MEMBER\tENDPOINT\tVERSION\tROLE\tSTATE\tFOR\tAGE\tROUND TRIP\tDISK\tSHIM\tWHY")
	for _, m := range members {
		reason := m.Reason
		if m.SlowDisk {
			reason = cmp.Or(reason, "slow disk")
		}
		cells := []string{
			m.String(),
			cmp.Or(endpointText(m), unknownCell),
			cmp.Or(m.Version, unknownCell),
			roleText(m),
			string(m.State),
			ageText(m.Observed, m.Since, time.Second),
			ageText(m.Observed, m.Checked, time.Millisecond),
			durationText(m.RoundTrip, latencyUnit),
			durationText(m.DiskLatency, latencyUnit),
			cmp.Or(shimText(m), unknownCell),
			reason,
		}
		for i, cell := range cells {
			cells[i] = printable(cell)
		}
		fmt.Fprintln(table, strings.Join(cells, "\t"))
	}
	return table.Flush()
}

// writeWarnings prints each warning once, with all the members that it applies to.
func writeWarnings(w io.Writer, members []admin.Member) {
	var order []healthsvc.Warning
	affected := make(map[healthsvc.Warning][]admin.Member)
	for _, m := range members {
		for _, warning := range m.Warnings {
			if affected[warning] == nil {
				order = append(order, warning)
			}
			affected[warning] = append(affected[warning], m)
		}
	}
	for _, warning := range order {
		fmt.Fprintf(w, "\nwarning: %s: %s\n remedy: %s\n", printable(admin.Names(affected[warning])), printable(warning.Detail), printable(warning.Remedy))
	}
}

func endpointText(m admin.Member) string {
	if !m.HasEndpoint() {
		return ""
	}
	return m.Endpoint.String()
}

// shimText is also the JSON field "shim", so programs depend on its values.
func shimText(m admin.Member) string {
	switch {
	case !m.HasEndpoint():
		return ""
	case m.Shim.Location == admin.Sidecar:
		return "yes"
	case m.Shim.Location == admin.InProcess:
		return "in etcd"
	case m.Shim.Err != nil:
		return "no: " + membership.Explain(m.Shim.Err)
	default:
		return "no"
	}
}

func roleText(m admin.Member) string {
	switch {
	case m.Learner:
		return "learner"
	case m.IsLeader():
		return "leader"
	case m.Quorum && m.Leader != 0: // If the leader is unknown, it may be this member.
		return "follower"
	default:
		return unknownCell
	}
}

func ageText(now, then time.Time, unit time.Duration) string {
	if then.IsZero() {
		return unknownCell
	}
	return durationText(max(now.Sub(then), unit), unit)
}

func durationText(d, unit time.Duration) string {
	if d == 0 {
		return unknownCell
	}
	return max(d, unit).Round(unit).String()
}
