package cluster

// Certs returns the files with which the member serves TLS. They are empty without [Config.TLS].
func (m *Member) Certs() Certs { return m.certs }
