package healthsvc

import (
	"context"
	"math"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/quorumwise/quorumwise/membership"
)

// Headers of the answers of Check and List, and of a Watch stream when it begins. What is not known
// is left out.
const (
	headerCluster   = "etcd-cluster-id"    // hex, as etcdctl prints it
	headerMember    = "etcd-member-id"     // hex
	headerLeader    = "etcd-leader-id"     // hex
	headerTerm      = "etcd-raft-term"     // decimal
	headerAlarm     = "etcd-alarm"         // NOSPACE or CORRUPT, once for each
	headerReason    = "etcd-health-reason" // why the member does not serve or takes no writes, in plain words
	headerAge       = "etcd-proof-age-ms"  // since the newest quorum check that passed began, at least 1
	headerRoundTrip = "etcd-proof-rtt-us"  // of quorum checks, smoothed
	headerSince     = "etcd-health-age-ms" // since the health or its reason changed last, at least 1

	headerDraining    = "etcd-draining"            // 1 while the member drains
	headerLearner     = "etcd-learner"             // 1 while the member is a learner
	headerCorrupt     = "etcd-corrupt"             // 1 while a CORRUPT alarm names the member
	headerDiskLatency = "etcd-disk-latency-us"     // of a WAL fsync
	headerLeaderMoved = "etcd-leader-moved-age-ms" // since a shim began to replace a slow leader, at least 1
	headerWarning     = "etcd-shim-warning"        // "cause|detail|remedy", once for each
)

func (s *State) headers(now time.Time) metadata.MD {
	md := metadata.MD{}
	set := func(key string, n uint64, base int) {
		if n != 0 {
			md.Set(key, strconv.FormatUint(n, base))
		}
	}
	set(headerCluster, uint64(s.Cluster), 16)
	set(headerMember, uint64(s.Member), 16)
	set(headerLeader, uint64(s.Leader), 16)
	set(headerTerm, s.Term, 10)
	set(headerRoundTrip, uint64(s.RoundTrip.Microseconds()), 10)
	set(headerDiskLatency, uint64(s.DiskLatency.Microseconds()), 10)
	for key, holds := range map[string]bool{headerDraining: s.Draining, headerLearner: s.Learner, headerCorrupt: s.Corrupt} {
		if holds {
			md.Set(key, "1")
		}
	}
	for _, w := range s.Warnings {
		md.Append(headerWarning, w.header())
	}
	for key, t := range map[string]time.Time{headerAge: s.Checked, headerSince: s.Since, headerLeaderMoved: s.LeaderMoved} {
		if !t.IsZero() {
			set(key, uint64(max(now.Sub(t).Milliseconds(), 1)), 10)
		}
	}
	md.Append(headerAlarm, s.Alarms...)
	if why := s.Why(); why != "" {
		md.Set(headerReason, printable(why))
	}
	return md
}

// Why returns the main reason why the member is not fully serving, or "" if nothing is wrong. The text is for
// display, and programs should not match it.
func (s *State) Why() string {
	switch {
	case s.Draining:
		return "draining"
	case s.Corrupt:
		return "a CORRUPT alarm names this member"
	case s.Reason != "":
		return s.Reason
	case len(s.Alarms) > 0:
		return "no writes, alarm " + strings.Join(s.Alarms, " and ")
	}
	return s.Fault
}

// printable replaces what gRPC refuses in a header, and all the others with it.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, s[:min(len(s), 512)])
}

// Ask returns the member's current state, with one List call to the shim at conn. It returns [ErrNoShim] if the
// server is not a shim.
//
// In the result, Reason holds the shim's [State.Why]. Fault is not set, and neither are Version and Revision of the
// embedded Report.
func Ask(ctx context.Context, conn grpc.ClientConnInterface) (State, error) {
	var md metadata.MD
	list, err := healthpb.NewHealthClient(conn).List(ctx, &healthpb.HealthListRequest{}, grpc.Header(&md))
	if err != nil {
		return State{}, noShim(err)
	}
	if _, ok := list.GetStatuses()[Quorum]; !ok {
		return State{}, ErrNoShim
	}
	return parseState(list, md, time.Now()), nil
}

// parseState reads the answer to List. A malformed or overflowing number counts as absent.
func parseState(list *healthpb.HealthListResponse, md metadata.MD, now time.Time) State {
	serves := func(service string) bool {
		return list.GetStatuses()[service].GetStatus() == healthpb.HealthCheckResponse_SERVING
	}
	h := headerValues(md)
	s := State{
		Report: membership.Report{
			Cluster:  h.id(headerCluster),
			Member:   h.id(headerMember),
			Leader:   h.id(headerLeader),
			Term:     h.number(headerTerm, 10),
			Quorum:   serves(Quorum),
			Draining: h.isSet(headerDraining),
			Learner:  h.isSet(headerLearner),
			Corrupt:  h.isSet(headerCorrupt),
			Reason:   h.text(headerReason),
			Alarms:   md.Get(headerAlarm),
		},
		Serving:     serves(Serving),
		Read:        serves(Read),
		RoundTrip:   h.duration(headerRoundTrip, time.Microsecond),
		DiskLatency: h.duration(headerDiskLatency, time.Microsecond),
		Checked:     h.ago(headerAge, now),
		Since:       h.ago(headerSince, now),
		LeaderMoved: h.ago(headerLeaderMoved, now),
	}
	for _, text := range md.Get(headerWarning) {
		s.Warnings = append(s.Warnings, parseWarning(text))
	}
	return s
}

// headerValues reads typed values from headers. An absent header yields the zero value.
type headerValues metadata.MD

func (h headerValues) text(key string) string {
	if len(h[key]) == 0 {
		return ""
	}
	return h[key][0]
}

func (h headerValues) number(key string, base int) uint64 {
	n, err := strconv.ParseUint(h.text(key), base, 64)
	if err != nil {
		return 0
	}
	return n
}

func (h headerValues) id(key string) membership.ID { return membership.ID(h.number(key, 16)) }

func (h headerValues) isSet(key string) bool { return h.text(key) == "1" }

func (h headerValues) duration(key string, unit time.Duration) time.Duration {
	n := h.number(key, 10)
	if n > uint64(math.MaxInt64/unit) {
		return 0
	}
	return time.Duration(n) * unit
}

func (h headerValues) ago(key string, now time.Time) time.Time {
	age := h.duration(key, time.Millisecond)
	if age == 0 {
		return time.Time{}
	}
	return now.Add(-age)
}
