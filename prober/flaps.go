package prober

import "slices"

// flaps keeps the ejections that slowness explains out of the default log. While all members wait for a slow leader, sound
// ones are ejected and readmitted again and again. The summary of the incident lists them. The zero value is ready for use.
type flaps struct {
	withheld []Member // The ejected members that have had no line.
}

// damp returns the transitions to log. An ejection that outlasts the slowness, or whose member ceases to answer pings, is
// logged at that time.
func (f *flaps) damp(transitions []transition, members []Member, isSlow bool) (logged []transition) {
	isExplained := func(m Member) bool { return isSlow && m.State == Unhealthy && !m.IgnoresPings }
	before := f.withheld
	f.withheld = nil
	for _, m := range members {
		if m.State != Unhealthy || !hasMember(before, m) {
			continue
		}
		if isExplained(m) {
			f.withheld = append(f.withheld, m)
		} else {
			logged = append(logged, transition{to: m})
		}
	}
	for _, t := range transitions {
		if isExplained(t.to) {
			t.minor = true
			f.withheld = append(f.withheld, t.to)
		} else if t.to.State == Healthy && hasMember(before, t.to) {
			t.minor = true
		}
		logged = append(logged, t)
	}
	return logged
}

func hasMember(members []Member, m Member) bool {
	return slices.ContainsFunc(members, func(other Member) bool { return other.Endpoint == m.Endpoint && other.ID == m.ID })
}
