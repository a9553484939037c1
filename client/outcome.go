package client

import "github.com/quorumwise/quorumwise/picker"

// OutcomeUnknown reports whether a Put, Delete or Txn that failed with err may have been applied, or may still be.
// It is true for a timeout, a cancelled context, a broken connection, a lost leader, and any error that it does not
// recognize. It is false if err is nil, or shows that etcd has rejected the write or that no connection could be made.
// For a client with [New] or [DialOptions], it is also false if the write was above Config.MaxCallSendMsgSize.
//
// A write with an unknown outcome can be applied minutes later, over newer data, if a partitioned follower has
// forwarded it. So it is not safe to repeat a plain Put, even if you read the key first. Make the write idempotent
// instead, as a compare-and-swap transaction on the ModRevision at which you read the key, which is 0 for a missing key:
//
//	resp, err := cli.Txn(ctx).
//		If(clientv3.Compare(clientv3.ModRevision(key), "=", rev)).
//		Then(clientv3.OpPut(key, value)).
//		Else(clientv3.OpGet(key)).
//		Commit()
//
// Use that transaction from the first attempt on. While OutcomeUnknown(err) is true, repeat it with the same rev, with
// backoff and a deadline for each attempt. At most one attempt can succeed, unless rev is 0 and the key is deleted again.
//
// If resp.Succeeded is false in a retry, an earlier attempt may have succeeded. Give each write a unique value, and look
// for it in resp.Responses[0].GetResponseRange().Kvs. If the key has another value, yours was either never applied or
// has been overwritten. Where that difference matters, let Then also put a key that is unique to this write, and let
// Else get that key.
//
// Stop retrying when your own deadline ends, when cli.Ctx() is done because the client was closed, and at
// rpctypes.ErrNoSpace. OutcomeUnknown is true in those cases too, in the last because etcd applies the write that
// exceeds its quota. The example has the whole loop.
//
// The result describes one attempt only. clientv3 itself retries Grant and Revoke, so their errors "lease already
// exists" and "requested lease not found" can mean that an earlier attempt has succeeded.
func OutcomeUnknown(err error) bool { return picker.OutcomeUnknown(err) }
