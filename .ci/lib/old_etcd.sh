# These names serve the steps that test other releases of etcd than that of go.mod.

# These compare our answers to the lock RPCs with those of a member.
lock_parity_tests='^TestLockRPCs|^TestLockIsSharedWithEtcdsOwn|^TestUnlockWorksWhenTheDatabaseIsFull'
# These compare the gateway's answers in the JSON API with those of a member.
json_parity_tests='^TestJSONParity'
