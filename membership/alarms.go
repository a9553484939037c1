package membership

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/prototext"
)

// alarms extracts the cluster's alarms from the errors of a Status response, where they appear as protobuf text.
// It also reports whether a CORRUPT alarm names the given member.
func alarms(statusErrors []string, member ID) (names []string, corrupt bool) {
	var raised []pb.AlarmType
	for _, text := range statusErrors {
		var alarm pb.AlarmMember
		if (prototext.UnmarshalOptions{DiscardUnknown: true}).Unmarshal([]byte(text), &alarm) != nil {
			continue // This is another kind of error, such as "no leader".
		}
		raised = append(raised, alarm.GetAlarm())
		if alarm.GetAlarm() == pb.AlarmType_CORRUPT && ID(alarm.GetMemberID()) == member {
			corrupt = true
		}
	}
	for _, known := range []pb.AlarmType{pb.AlarmType_NOSPACE, pb.AlarmType_CORRUPT} {
		if slices.Contains(raised, known) {
			names = append(names, known.String())
		}
	}
	return names, corrupt
}
