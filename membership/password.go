package membership

// PasswordSource supplies a password that can change while a program runs, such as one in a file.
// Its methods must be safe for concurrent use.
type PasswordSource interface {
	// Password returns the password for one login.
	Password() string
	// Rejected is called after etcd has rejected that password, so that the source can tell the operator.
	Rejected()
}

// WithPasswordSource makes l ask source for the password before each login, until [Login.Adopt] is called. A nil source
// leaves the password that [NewLogin] was given. It returns l.
func (l *Login) WithPasswordSource(source PasswordSource) *Login {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.source = source
	return l
}

func (l *Login) passwordSource() PasswordSource {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.source
}
