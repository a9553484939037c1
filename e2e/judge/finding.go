package judge

// Rule identifies a requirement, so that the findings of two runs can be matched.
type Rule string

// Finding is a violation of a rule.
type Finding struct {
	// Rule is the rule that was violated.
	Rule Rule
	// Text describes the violation.
	Text string
}

// These are the rules that [Seed] applies. The package comment explains them.
const (
	// SafetyRule is the rule for the violations that [Safety] finds. Neither chance nor an overloaded machine can explain
	// them, so one finding is enough to fail a scenario.
	SafetyRule Rule = "safety"

	OwnWritesRule Rule = "own writes"
	HealthRule    Rule = "health"
	WarningRule   Rule = "false warning"
)
