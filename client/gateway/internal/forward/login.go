package forward

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
)

// etcd up to 3.6 takes any bytes as a name or a password, but protobuf refuses a string that is not UTF-8. A login cannot
// stay raw either, because the picker compares both fields to share it. So these functions encode it, and leave it to the
// member to judge the bytes.

// These are the field numbers of an AuthenticateRequest.
const loginNameField, loginPasswordField protowire.Number = 1, 2

func marshalLogin(login *pb.AuthenticateRequest) []byte {
	data := protowire.AppendTag(nil, loginNameField, protowire.BytesType)
	data = protowire.AppendString(data, login.GetName())
	data = protowire.AppendTag(data, loginPasswordField, protowire.BytesType)
	data = protowire.AppendString(data, login.GetPassword())
	return append(data, login.ProtoReflect().GetUnknown()...)
}

func unmarshalLogin(data []byte, login *pb.AuthenticateRequest) error {
	var unknown []byte
	for len(data) > 0 {
		number, wireType, length := protowire.ConsumeField(data)
		if length < 0 {
			return protowire.ParseError(length)
		}
		switch field := data[:length]; {
		case number == loginNameField && wireType == protowire.BytesType:
			login.Name = stringIn(field)
		case number == loginPasswordField && wireType == protowire.BytesType:
			login.Password = stringIn(field)
		default:
			unknown = append(unknown, field...)
		}
		data = data[length:]
	}
	login.ProtoReflect().SetUnknown(unknown)
	return nil
}

// stringIn returns the value of a well-formed field of the type bytes.
func stringIn(field []byte) string {
	_, _, tagLength := protowire.ConsumeTag(field)
	value, _ := protowire.ConsumeString(field[tagLength:])
	return value
}
