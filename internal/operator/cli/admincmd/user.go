package admincmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"tidemark/internal/operator/cli/cmdenv"
)

// UserCmd is `tidemark user …`.
type UserCmd struct {
	List   userListCmd   `cmd:"" help:"List users and their SCRAM mechanisms."`
	Add    userAddCmd    `cmd:"" help:"Create a user."`
	Import userImportCmd `cmd:"" help:"Import users from a Kafka cluster's files, through the HTTP API."`
	Passwd userPasswdCmd `cmd:"" help:"Change a user's password. Existing connections stay open."`
	Remove userRemoveCmd `cmd:"" help:"Remove a user, or some of its mechanisms. Its connections close at their next request."`
}

// userRow is one credential as `user list` prints it.
type userRow struct {
	User       string `json:"user"`
	Mechanism  string `json:"mechanism"`
	Iterations int32  `json:"iterations"`
}

type userListCmd struct {
	cmdenv.Target
	Name []string `arg:"" optional:"" help:"Only these users."`
}

func (c *userListCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	adm, closeClient, err := c.Admin()
	if err != nil {
		return err
	}
	defer closeClient()
	users, err := adm.DescribeUserSCRAMs(ctx, c.Name...)
	if err != nil {
		return c.Reach(err)
	}
	rows := []userRow{}
	for _, u := range users.Sorted() {
		if u.Err != nil {
			return c.Reach(fmt.Errorf("user %s: %w", u.User, kafkaError(u.Err, u.ErrMessage)))
		}
		for _, info := range u.CredInfos {
			rows = append(rows, userRow{User: u.User, Mechanism: info.Mechanism.String(), Iterations: info.Iterations})
		}
	}
	return c.Print(s.Out, rows, func() cmdenv.Table {
		out := cmdenv.Table{Columns: []string{"USER", "MECHANISM", "ITERATIONS"}}
		for _, r := range rows {
			out.Rows = append(out.Rows, []string{r.User, r.Mechanism, fmt.Sprint(r.Iterations)})
		}
		return out
	})
}

// credentialFlags choose what of a user is meant.
type credentialFlags struct {
	Name      string   `arg:"" help:"The user's name, without User:."`
	Mechanism []string `help:"Only this mechanism, SCRAM-SHA-256 or SCRAM-SHA-512; repeatable." placeholder:"NAME"`
}

// name refuses the principal where the user's name is wanted: as a name it would be
// the user of the principal User:User:NAME.
func (c *credentialFlags) name() (string, error) {
	if rest, isPrincipal := strings.CutPrefix(c.Name, "User:"); isPrincipal {
		return "", fmt.Errorf("%w: give the user name without the User: prefix: %s", cmdenv.ErrUsage, rest)
	}
	return c.Name, nil
}

// mechanisms are those of the flag, or all of otherwise.
func (c *credentialFlags) mechanisms(otherwise []kadm.ScramMechanism) ([]kadm.ScramMechanism, error) {
	var out []kadm.ScramMechanism
	for _, name := range c.Mechanism {
		switch strings.ToUpper(name) {
		case cmdenv.Mechanism256:
			out = append(out, kadm.ScramSha256)
		case cmdenv.Mechanism512:
			out = append(out, kadm.ScramSha512)
		default:
			return nil, fmt.Errorf("%w: --mechanism %s: want %s or %s", cmdenv.ErrUsage, name, cmdenv.Mechanism256, cmdenv.Mechanism512)
		}
	}
	if len(out) == 0 {
		return otherwise, nil
	}
	slices.Sort(out)
	return slices.Compact(out), nil
}

// account is a user whose credentials are read, and may be changed.
type account struct {
	target cmdenv.Target
	adm    *kadm.Client
	close  func()
	name   string
	has    map[kadm.ScramMechanism]int32 // iterations by mechanism; empty for a user that there isn't
}

// account asks for what the user has. Whoever gets one closes it.
func (c *credentialFlags) account(ctx context.Context, t cmdenv.Target) (*account, error) {
	name, err := c.name()
	if err != nil {
		return nil, err
	}
	a := &account{target: t, name: name, has: make(map[kadm.ScramMechanism]int32)}
	if a.adm, a.close, err = t.Admin(); err != nil {
		return nil, err
	}
	if err := a.read(ctx); err != nil {
		a.close()
		return nil, t.Reach(err)
	}
	return a, nil
}

func (a *account) read(ctx context.Context) error {
	users, err := a.adm.DescribeUserSCRAMs(ctx, a.name)
	if err != nil {
		return err
	}
	u := users[a.name]
	if u.Err != nil && !errors.Is(u.Err, kerr.ResourceNotFound) {
		return kafkaError(u.Err, u.ErrMessage)
	}
	for _, info := range u.CredInfos {
		a.has[info.Mechanism] = info.Iterations
	}
	return nil
}

// setPassword asks for a password and writes it for each mechanism by a request of its
// own: a user may appear once in a request of Kafka's.
func (a *account) setPassword(ctx context.Context, s cmdenv.Streams, from *cmdenv.PasswordFlags, mechanisms []kadm.ScramMechanism, iterations func(kadm.ScramMechanism) int32) error {
	password, err := from.ReadPassword(s, a.name)
	if err != nil {
		return err
	}
	for i, m := range mechanisms {
		err := a.alter(ctx, m, nil, []kadm.UpsertSCRAM{{User: a.name, Mechanism: m, Iterations: iterations(m), Password: password}})
		if err != nil && i > 0 {
			err = fmt.Errorf("%w (the password for %s is set: run the command again to set the rest)", err, mechanismNames(mechanisms[:i]))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// alter writes or removes what the user has for one mechanism.
func (a *account) alter(ctx context.Context, m kadm.ScramMechanism, remove []kadm.DeleteSCRAM, set []kadm.UpsertSCRAM) error {
	out, err := a.adm.AlterUserSCRAMs(ctx, remove, set)
	if err == nil {
		err = kafkaError(out[a.name].Err, out[a.name].ErrMessage)
	}
	if err != nil {
		return a.target.Reach(fmt.Errorf("user %s, %s: %w", a.name, m, err))
	}
	return nil
}

// having gives those of the mechanisms that the user has a password for.
func (a *account) having(list []kadm.ScramMechanism) []kadm.ScramMechanism {
	return slices.DeleteFunc(slices.Clone(list), func(m kadm.ScramMechanism) bool { _, ok := a.has[m]; return !ok })
}

// allMechanisms are those that a password can be kept for.
func allMechanisms() []kadm.ScramMechanism {
	return []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512}
}

func mechanismNames(list []kadm.ScramMechanism) string {
	var names []string
	for _, m := range list {
		names = append(names, m.String())
	}
	return strings.Join(names, ", ")
}

// iterationsDefault is how often a new password is hashed; Kafka takes 4,096 to 16,384.
const iterationsDefault = 8192

type userAddCmd struct {
	cmdenv.Target
	credentialFlags
	cmdenv.PasswordFlags
	Iterations int32 `help:"SCRAM iterations, 4096 to 16384." default:"8192"`
}

func (c *userAddCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	mechanisms, err := c.mechanisms(allMechanisms())
	if err != nil {
		return err
	}
	user, err := c.account(ctx, c.Target)
	if err != nil {
		return err
	}
	defer user.close()
	// The protocol has no write that depends on what is there: of two who add one user
	// at the same moment the later one's password holds.
	for _, m := range mechanisms {
		if _, exists := user.has[m]; exists {
			return fmt.Errorf("user %s exists already, with a password for %s: tidemark user passwd %s changes it", user.name, m, user.name)
		}
	}
	if err := user.setPassword(ctx, s, &c.PasswordFlags, mechanisms, func(kadm.ScramMechanism) int32 { return c.Iterations }); err != nil {
		return err
	}
	fmt.Fprintf(s.Out, "added %s (%s)\n", user.name, mechanismNames(mechanisms))
	return nil
}

type userPasswdCmd struct {
	cmdenv.Target
	credentialFlags
	cmdenv.PasswordFlags
	Iterations int32 `help:"SCRAM iterations, 4096 to 16384; 0 keeps the current value." default:"0"`
}

func (c *userPasswdCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	user, err := c.account(ctx, c.Target)
	if err != nil {
		return err
	}
	defer user.close()
	if len(user.has) == 0 {
		return fmt.Errorf("there is no user %s: create it with tidemark user add %s", user.name, user.name)
	}
	all := user.having(allMechanisms())
	mechanisms, err := c.mechanisms(all)
	if err != nil {
		return err
	}
	iterations := func(m kadm.ScramMechanism) int32 {
		return cmp.Or(c.Iterations, user.has[m], iterationsDefault)
	}
	if err := user.setPassword(ctx, s, &c.PasswordFlags, mechanisms, iterations); err != nil {
		return err
	}
	fmt.Fprintf(s.Out, "changed the password of %s (%s)\n", user.name, mechanismNames(mechanisms))
	if rest := slices.DeleteFunc(all, func(m kadm.ScramMechanism) bool { return slices.Contains(mechanisms, m) }); len(rest) > 0 {
		fmt.Fprintf(s.Err, "%s keeps its old password for %s; PLAIN accepts either\n", user.name, mechanismNames(rest))
	}
	return nil
}

type userRemoveCmd struct {
	cmdenv.Target
	credentialFlags
	Yes bool `short:"y" help:"Do not ask for confirmation."`
}

func (c *userRemoveCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	asked, err := c.mechanisms(allMechanisms())
	if err != nil {
		return err
	}
	if err := cmdenv.Askable(s, c.Yes); err != nil {
		return err
	}
	user, err := c.account(ctx, c.Target)
	if err != nil {
		return err
	}
	defer user.close()
	wanted := user.having(asked)
	if len(wanted) == 0 {
		return fmt.Errorf("there is no user %s with such a credential: see tidemark user list", user.name)
	}
	if err := cmdenv.Confirm(s, c.Yes, fmt.Sprintf("User %s will no longer be able to authenticate with %s.", user.name, mechanismNames(wanted)), user.name); err != nil {
		return err
	}
	for _, m := range wanted {
		if err := user.alter(ctx, m, []kadm.DeleteSCRAM{{User: user.name, Mechanism: m}}, nil); err != nil {
			return err
		}
	}
	fmt.Fprintf(s.Out, "removed %s (%s)\n", user.name, mechanismNames(wanted))
	if len(wanted) == len(user.has) {
		fmt.Fprintf(s.Err, "the ACLs of User:%s remain: tidemark acl list --principal User:%s\n", user.name, user.name)
	}
	return nil
}
