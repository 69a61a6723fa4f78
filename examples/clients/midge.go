// A client of the midge agent on this host. Copy this file: it needs Go 1.18, and no modules.
//
//	go run midge.go members                    prints the live members
//	go run midge.go watch                      prints them again after each change
//	go run midge.go leader                     prints the name of the leader
//	go run midge.go send TEXT                  sends a message to the leader, and prints the answer
//	go run midge.go lock NAME COMMAND ARG...   runs a command while it holds a lock
//	go run midge.go lead COMMAND ARG...        runs a command while this node leads
package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"
	"unsafe"
)

// Agent is the agent on this host.
type Agent struct{ http http.Client }

// Member is a row of GET /v1/members. docs/api.md describes all fields.
type Member struct {
	Name, Addr, State   string
	Tags                map[string]string
	Voter, Leader, Self bool
}

// Event is what has happened. docs/api.md lists the events and their details.
type Event struct {
	ID, Event string
	Member    *Member
	Detail    map[string]any
}

// Leader is the answer to GET /v1/leader. Valid is "yes" only if this node leads.
type Leader struct {
	Name, Leader, Valid, Trouble string
	Tags                         map[string]string
	Token                        uint64
}

// Error says why the agent has refused a request. docs/api.md lists the codes.
type Error struct {
	Code string
	Text string `json:"error"`
}

func (e *Error) Error() string { return e.Text }

// NewAgent returns a client for the agent with this socket.
func NewAgent(socket string) *Agent {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		for tries := 0; tries < 50; tries++ {
			// EAGAIN: the backlog of the socket is full.
			if conn, err := new(net.Dialer).DialContext(ctx, "unix", socket); !errors.Is(err, syscall.EAGAIN) {
				return conn, err
			}
			time.Sleep(20 * time.Millisecond)
		}
		return nil, syscall.EAGAIN
	}
	return &Agent{http.Client{Transport: &http.Transport{DialContext: dial}}}
}

// begin sends a request, and returns the answer as soon as it begins.
func (a *Agent) begin(ctx context.Context, method, path string, body []byte) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://midge"+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Accept", "application/json")
	answer, err := a.http.Do(request)
	if err != nil || answer.StatusCode < 400 {
		return answer, err
	}
	defer answer.Body.Close()
	refusal := &Error{Text: answer.Status}
	json.NewDecoder(answer.Body).Decode(refusal)
	return nil, refusal
}

// ask sends a request, and decodes the answer. It fails if the agent does not answer within 10 s.
func (a *Agent) ask(ctx context.Context, method, path string, answer any) error {
	return a.wait(ctx, 0, method, path, answer)
}

// wait is ask with a longer limit for the answer: 10 s plus the argument wait.
func (a *Agent) wait(ctx context.Context, wait time.Duration, method, path string, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, wait+10*time.Second)
	defer cancel()
	response, err := a.begin(ctx, method, path, nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	return json.NewDecoder(response.Body).Decode(answer)
}

// Members returns the live members.
func (a *Agent) Members(ctx context.Context) ([]Member, error) {
	var answer struct{ Members []Member }
	err := a.ask(ctx, "GET", "/v1/members?state=alive,suspect", &answer)
	return answer.Members, err
}

// Events subscribes to the events. The returned function waits for the next one, and returns nil after 5 s without one.
// Whoever subscribes first, and then asks for the state after each event, misses no change. The subscription ends with
// the context.
func (a *Agent) Events(ctx context.Context) (next func() (*Event, error), err error) {
	ctx, cancel := context.WithCancel(ctx)
	silent := time.AfterFunc(10*time.Second, cancel)
	answer, err := a.begin(ctx, "GET", "/v1/events", nil)
	silent.Stop()
	if err != nil {
		cancel()
		return nil, err
	}
	lines := bufio.NewReader(answer.Body)
	return func() (event *Event, err error) {
		// The agent sends an empty line every 5 s.
		defer time.AfterFunc(10*time.Second, cancel).Stop()
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return nil, fmt.Errorf("the agent has ended, or is silent: %w", err)
		}
		if len(line) > 1 {
			err = json.Unmarshal(line, &event)
		}
		return event, err
	}, nil
}

// Watch calls show with the members, and again after each event.
func (a *Agent) Watch(ctx context.Context, show func([]Member)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	next, err := a.Events(ctx)
	for event := new(Event); err == nil; event, err = next() {
		if event != nil {
			members, err := a.Members(ctx)
			if err != nil {
				return err
			}
			show(members)
		}
	}
	return err
}

// Leader says who leads.
func (a *Agent) Leader(ctx context.Context) (leader Leader, err error) {
	err = a.ask(ctx, "GET", "/v1/leader", &leader)
	return leader, err
}

// Send sends a message to the program that answers messages on the leader, and returns its answer. The agent waits 10 s
// for the answer.
func (a *Agent) Send(ctx context.Context, message []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	answer, err := a.begin(ctx, "POST", "/v1/send", message)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	return io.ReadAll(answer.Body)
}

// HoldTag gives this node a tag, such as "a=b", after a delay. It returns, and the tag goes, when the context ends.
func (a *Agent) HoldTag(ctx context.Context, tag string, delay time.Duration) {
	// The tag lasts as long as the connection. If the agent refuses it or restarts, this loop asks again.
	for ; ; delay = time.Second {
		select {
		case <-ctx.Done():
			return
		case <-time.After(delay):
		}
		if answer, err := a.begin(ctx, "POST", "/v1/tags?hold=1&set="+url.QueryEscape(tag), nil); err == nil {
			io.Copy(io.Discard, answer.Body)
			answer.Body.Close()
		}
	}
}

// Work gets a fencing token. It has to end soon after its context is cancelled.
type Work func(ctx context.Context, token uint64) error

// WhileLeader waits until this node leads, then calls work. It cancels the context of work a quarter of a lease (0.25 s
// by default) before another node can lead. The work has to end within this time. If this node can never lead, the
// error says why.
func (a *Agent) WhileLeader(ctx context.Context, work Work) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// If the leader has no job, the leadership moves to a node with this tag. A job that ends at once must not move it.
	go a.HoldTag(ctx, "leader-job=yes", 2*time.Second)
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	next, err := a.Events(waiting)
	if err != nil {
		return err
	}
	for {
		var leader Leader
		if err := a.ask(ctx, "GET", "/v1/leader?job=1", &leader); err != nil {
			return err
		}
		if leader.Valid != "yes" {
			if _, err := next(); err != nil {
				return err
			}
			continue
		}
		// The agent promises that this node leads for 5/8 of a lease. Without another promise, the context is cancelled
		// after 3/8. So a quarter remains, in which the work has to end. An operator may change the lease at any time.
		confirm := func(ctx context.Context) (end time.Duration, err error) {
			var config struct {
				Lease time.Duration `json:"lease_ms"`
			}
			if err := a.ask(ctx, "GET", "/v1/config", &config); err != nil {
				return end, err
			}
			var answer Leader
			asked := now()
			err = a.ask(ctx, "GET", fmt.Sprint("/v1/leader?for=", int64(config.Lease*5/8)), &answer)
			if answer.Valid == "yes" && answer.Token == leader.Token {
				end = asked + config.Lease*time.Millisecond*3/8
			}
			return end, err
		}
		end, err := confirm(ctx)
		if err != nil {
			return err
		}
		if end != 0 {
			stop()
			return keep(ctx, leader.Token, end, confirm, work)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// WithLock takes a lock, and waits for it if necessary, then calls work. It cancels the context of work 1 s before
// another client can get the lock. The work has to end within this time.
func (a *Agent) WithLock(ctx context.Context, name string, wait time.Duration, work Work) error {
	var lock struct {
		Token uint64
		Left  time.Duration `json:"left_ms"`
	}
	path := "/v1/locks/" + url.PathEscape(name)
	if err := a.wait(ctx, wait, "PUT", fmt.Sprintf("%s?wait=%.3f", path, wait.Seconds()), &lock); err != nil {
		return err
	}
	token := fmt.Sprint("?token=", lock.Token)
	// Without this request, the agent releases the lock after 10 s.
	defer a.ask(context.Background(), "DELETE", path+token, &struct{}{})
	confirm := func(ctx context.Context) (time.Duration, error) {
		asked := now()
		err := a.ask(ctx, "POST", path+"/renew"+token, &lock)
		return asked + lock.Left*time.Millisecond - time.Second, err
	}
	end, err := confirm(ctx)
	if err != nil {
		return err
	}
	return keep(ctx, lock.Token, end, confirm, work)
}

// now returns the time on a clock that also counts the time for which the machine sleeps.
func now() time.Duration {
	const boottime = 7 // CLOCK_BOOTTIME of Linux
	var read syscall.Timespec
	syscall.Syscall(syscall.SYS_CLOCK_GETTIME, boottime, uintptr(unsafe.Pointer(&read)), 0)
	return time.Duration(read.Nano())
}

// Confirm asks the agent for more time, and returns when the work has to end: a time of now.
type Confirm func(ctx context.Context) (end time.Duration, err error)

// keep calls work, and cancels its context at the time end. As long as confirm succeeds, it moves the end.
func keep(ctx context.Context, token uint64, end time.Duration, confirm Confirm, work Work) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timer := time.AfterFunc(end-now(), cancel)
	go func() {
		for ctx.Err() == nil {
			next, err := confirm(ctx)
			var refusal *Error
			if errors.As(err, &refusal) && refusal.Code == "lost" {
				// Another client may have the lock already. Any other error is like silence.
				cancel()
				return
			}
			if err == nil && next > end && timer.Stop() {
				end = next
				timer.Reset(end - now())
			}
			time.Sleep((end - now()) / 4)
			// The timer does not count the time for which the machine sleeps.
			if now() >= end {
				cancel()
			}
		}
	}()
	return work(ctx, token)
}

// run returns work that runs a command, and kills it when the context is cancelled, and after SIGINT or SIGTERM.
func run(command []string) Work {
	return func(ctx context.Context, token uint64) error {
		running, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
		defer stop()
		child := exec.CommandContext(running, command[0], command[1:]...)
		child.Env = append(os.Environ(), fmt.Sprint("MIDGE_TOKEN=", token))
		child.Stdin, child.Stdout, child.Stderr = os.Stdin, os.Stdout, os.Stderr
		err := child.Run()
		if ctx.Err() != nil {
			return errors.New("killed the command: this node has lost the lock or the leadership")
		}
		return err
	}
}

func show(members []Member) {
	for _, member := range members {
		fmt.Println(member.Name, member.Addr, member.State)
	}
	fmt.Println()
}

func main() {
	log.SetFlags(0)
	socket := os.Getenv("MIDGE_API")
	if socket == "" {
		socket = "/run/midge/default.sock"
	}
	agent, ctx := NewAgent(socket), context.Background()
	command, args := "", os.Args[1:]
	if len(args) > 0 {
		command, args = args[0], args[1:]
	}
	var err error
	switch {
	case command == "members":
		var members []Member
		if members, err = agent.Members(ctx); err == nil {
			show(members)
		}
	case command == "watch":
		err = agent.Watch(ctx, show)
	case command == "leader":
		var leader Leader
		leader, err = agent.Leader(ctx)
		for _, text := range []string{leader.Name, leader.Leader, leader.Trouble} {
			if text != "" {
				fmt.Println(text)
				break
			}
		}
	case command == "send" && len(args) == 1:
		var answer []byte
		if answer, err = agent.Send(ctx, []byte(args[0])); err == nil {
			fmt.Println(string(answer))
		}
	case command == "lock" && len(args) > 1:
		err = agent.WithLock(ctx, args[0], time.Hour, run(args[1:]))
	case command == "lead" && len(args) > 0:
		err = agent.WhileLeader(ctx, run(args))
	default:
		log.Fatal("midge.go members | watch | leader | send TEXT | lock NAME COMMAND... | lead COMMAND...")
	}
	var ended *exec.ExitError
	if errors.As(err, &ended) {
		os.Exit(ended.ExitCode())
	} else if err != nil {
		log.Fatal(err)
	}
}
