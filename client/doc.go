// Package client adds quorum-aware failover to the official etcd client. It leaves a member that has
// lost its quorum, is frozen or cannot be reached, usually in less than a second.
//
//	cli, err := client.New(clientv3.Config{Endpoints: endpoints})
//
// Such a member gets no new calls. Its reads are retried on another member, watches resume there
// without a gap, and leases are renewed there. A member is ejected only while another one passes
// its quorum checks, so an election or an overload of all members ejects none.
//
// Writes go to the leader, and are sent again only if etcd has refused them. A write that is in
// flight when the leader is lost fails, and [OutcomeUnknown] reports that it may have been applied.
// New writes wait for the next leader, within their deadline. For that, a write after a pause first
// waits for one small read, which shows that the leader still has a quorum.
//
// The endpoints can be a list of members, a DNS name with one address per member, or a TCP load
// balancer. The address of one member means that member only, unless [WithDiscovery] is set. Checks
// use the client's own TLS configuration and login, and clients of a process with equal endpoints
// and settings share them.
//
// [Ready] says whether the client reaches a quorum. [Health] returns the state of each member,
// [Warnings] says why failover or leader routing cannot work, and [Changes] announces changes in
// either. States and warnings are also logged, see [WithLogger], and exported, see [Metrics].
package client
